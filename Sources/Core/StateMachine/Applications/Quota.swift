// Limits the memory of an application. A leader knows what its node's other groups store, and logs
// the rest of the limit with each write that may add data. The state machine refuses the write if
// its price does not fit, so a burst within one group cannot exceed the limit.

import Bytes
package import HoldfastWire
import Keyspace

package struct Quota: Equatable, Sendable {
    package let scope: ApplicationScope
    /// What the application may store.
    package var bytes: Int
    /// The part of that which the node's other groups use. The log has only the `rest`.
    package var usedByOthers = 0

    package var rest: Quota { Quota(scope: scope, bytes: max(0, bytes - usedByOthers)) }

    /// Far above any machine's memory, and far from an overflow.
    package static let bytesMax = 1 << 50
}

/// What a leader allows a write to add.
package struct GrowthLimit: Equatable, Sendable {
    /// Because of `limits.max-memory`.
    package var added: Int?
    package var quota: Quota?

    package init(added: Int? = nil, quota: Quota? = nil) {
        (self.added, self.quota) = (added, quota)
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeOptional(added) { $0.writeCount($1) }
        writer.writeOptional(quota) {
            $0.write($1.scope.id.number)
            $0.writeCount(Int($1.scope.databases.bits))
            $0.writeCount($1.bytes)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        if try reader.readFlag() { added = try reader.readCount(limit: Price.budget.added) }
        guard try reader.readFlag() else { return }
        let id = try ApplicationID(from: &reader)
        let databases = DatabaseSet(bits: UInt16(try reader.readCount(limit: Int(UInt16.max))))
        quota = Quota(
            scope: ApplicationScope(id: id, databases: databases),
            bytes: try reader.readCount(limit: Quota.bytesMax)
        )
    }
}

extension StateMachine {
    /// Returns the quota against which a command counts.
    package func quota(of command: Command, among quotas: [Quota]) -> Quota? {
        if let call = command.calls.first {
            let owner = call.scriptOwner
            return quotas.first {
                $0.scope.databases.contains(call.database) || $0.scope.id.number == owner
            }
        }
        let id: ApplicationID? =
            switch command.unwrapped {
            case .setFields(let set) where isGenuine(set.id.digest, for: set.id.handle):
                application(of: set.id.handle)
            case .rotate(let rotate) where isGenuine(rotate.digest, for: rotate.handle):
                application(of: rotate.handle)
            case let other: other.application
            }
        return quotas.first { $0.scope.id == id }
    }

    /// The bytes that still fit.
    func room(in quota: Quota) -> Int { max(0, quota.bytes - memoryBytes(of: quota.scope)) }
}

extension ErrorReply {
    package static let quotaReached = notDone(
        "OOM this application's share of the memory is full",
        advice: ". Raise its --max-memory, or shorten its timeouts"
    )
}
