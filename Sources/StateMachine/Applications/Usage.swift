// Counts what each application stores in a group. The counts follow from the records, so a snapshot
// does not have them. Every session, tombstone and record of devices changes through the three
// functions here; `Keyspace` counts the databases.

package import Bytes
import Keyspace

/// Sessions or keys, and their memory.
package struct Stored: Equatable, Sendable {
    package var count = 0
    package var bytes = 0

    package static func + (left: Stored, right: Stored) -> Stored {
        Stored(count: left.count &+ right.count, bytes: left.bytes &+ right.bytes)
    }
}

/// The sessions of each application, by its number. Their memory includes tombstones and devices.
struct SessionUsage: Sendable {
    private(set) var all = [Stored()]

    subscript(id: ApplicationID) -> Stored { id.index < all.count ? all[id.index] : Stored() }

    /// Adds a record with `sign` 1, and takes it away with -1.
    @inline(__always)
    mutating func count(_ payload: [UInt8], sign: Int) {
        let index = ApplicationID(ofRecord: payload).index
        let isSession = payload[0] == RecordKind.session.rawValue
        let overhead =
            KeyspaceLimits.recordOverheadBytes + (isSession ? Limits.subjectOverheadBytes : 0)
        if index >= all.count { all += repeatElement(Stored(), count: index + 1 - all.count) }
        all[index].bytes += sign * (payload.count + overhead)
        if isSession { all[index].count += sign }
    }
}

extension ApplicationID {
    /// Reads the owner of a session, a tombstone or a record of devices.
    @inline(__always)
    init(ofRecord payload: [UInt8]) {
        let offset =
            switch RecordKind(rawValue: payload[0]) {
            case .session: SessionLayout.owner
            case .tombstone: SessionLayout.tombstoneOwner
            default: KnownDevices.owner
            }
        self.init(flags: payload[offset])
    }
}

extension StateMachine {
    mutating func insertRecord(_ payload: [UInt8], deadline: MachineTime?) -> RecordID {
        sessionUsage.count(payload, sign: 1)
        return records.insert(payload, deadline: deadline)
    }

    mutating func replaceRecord(_ id: RecordID, with payload: [UInt8], deadline: MachineTime?) {
        sessionUsage.count(records.payload(id), sign: -1)
        sessionUsage.count(payload, sign: 1)
        records.replace(id, with: payload, deadline: deadline)
    }

    mutating func removeRecord(_ id: RecordID) {
        sessionUsage.count(records.payload(id), sign: -1)
        records.remove(id)
    }

    /// The memory of an application's sessions and keys.
    package func memoryBytes(of scope: ApplicationScope) -> Int {
        var (bytes, rest) = (sessionUsage[scope.id].bytes, scope.databases.bits)
        while rest != 0 {
            bytes += keyspace.memoryBytes(ofDatabase: UInt8(rest.trailingZeroBitCount))
            rest &= rest - 1
        }
        return bytes
    }

    package var usage: Usage {
        Usage(
            sessions: sessionUsage.all,
            databases: keyspace.keyCounts.enumerated().map {
                Stored(count: $1, bytes: keyspace.memoryBytes(ofDatabase: UInt8($0)))
            }
        )
    }
}

/// What one or more groups store.
package struct Usage: Equatable, Sendable {
    /// By the number of the application.
    fileprivate var sessions: [Stored] = []
    package fileprivate(set) var databases = [Stored](
        repeating: Stored(),
        count: Database.selectable
    )

    package static let zero = Usage()

    package func sessions(of id: ApplicationID) -> Stored {
        id.index < sessions.count ? sessions[id.index] : Stored()
    }

    package func keys(of scope: ApplicationScope) -> Stored {
        scope.databases.numbers.reduce(Stored()) { $0 + databases[Int($1)] }
    }

    package func memoryBytes(of scope: ApplicationScope) -> Int {
        (sessions(of: scope.id) + keys(of: scope)).bytes
    }

    package static func + (left: Usage, right: Usage) -> Usage {
        let ids = (0..<max(left.sessions.count, right.sessions.count)).compactMap(
            ApplicationID.init
        )
        return Usage(
            sessions: ids.map { left.sessions(of: $0) + right.sessions(of: $0) },
            databases: zip(left.databases, right.databases).map(+)
        )
    }
}

extension Usage {
    /// For another node: the number of applications, then two varints for each, and each database.
    package func encode(into writer: inout ByteWriter) {
        writer.writeCount(sessions.count)
        for stored in sessions + databases {
            writer.writeCount(stored.count)
            writer.writeCount(stored.bytes)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        func read(_ count: Int) throws(DecodeError) -> [Stored] {
            try (0..<count).map { _ throws(DecodeError) in
                try Stored(
                    count: reader.readCount(limit: .max),
                    bytes: reader.readCount(limit: .max)
                )
            }
        }
        let count = try reader.readCount(limit: ApplicationID.count)
        self.init(sessions: try read(count), databases: try read(Database.selectable))
    }
}
