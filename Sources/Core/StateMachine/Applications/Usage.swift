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

/// The sessions, tombstones and devices of each application, by its number.
struct SessionUsage: Sendable {
    struct Counts: Equatable, Sendable {
        var sessions = Stored()
        var tombstoneBytes = 0
        var deviceBytes = 0
    }

    private(set) var all = [Counts()]

    subscript(id: ApplicationID) -> Counts { id.index < all.count ? all[id.index] : Counts() }

    /// Adds a record with `sign` 1, and takes it away with -1.
    @inline(__always)
    mutating func count(_ payload: [UInt8], sign: Int) {
        let index = ApplicationID(ofRecord: payload).index
        let bytes = sign * (payload.count + KeyspaceLimits.recordOverheadBytes)
        if index >= all.count { all += repeatElement(Counts(), count: index + 1 - all.count) }
        switch RecordKind(rawValue: payload[0]) {
        case .session:
            all[index].sessions.count += sign
            all[index].sessions.bytes += bytes + sign * Limits.subjectOverheadBytes
        case .tombstone: all[index].tombstoneBytes += bytes
        default: all[index].deviceBytes += bytes
        }
    }
}

extension [UInt8] {
    /// Writers reserve more than they need, and the limit on memory does not count that.
    fileprivate var withoutSpareCapacity: [UInt8] {
        capacity > count + count / 4 + 8 ? withUnsafeBufferPointer(Array.init) : self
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
        return records.insert(payload.withoutSpareCapacity, deadline: deadline)
    }

    mutating func replaceRecord(_ id: RecordID, with payload: [UInt8], deadline: MachineTime?) {
        sessionUsage.count(records.payload(id), sign: -1)
        sessionUsage.count(payload, sign: 1)
        records.replace(id, with: payload.withoutSpareCapacity, deadline: deadline)
    }

    mutating func removeRecord(_ id: RecordID) {
        sessionUsage.count(records.payload(id), sign: -1)
        records.remove(id)
    }

    /// An application's sessions, with all of its memory that belongs to no database.
    private func sessions(of id: ApplicationID) -> Stored {
        let counts = sessionUsage[id]
        var stored = counts.sessions
        stored.bytes += counts.tombstoneBytes + counts.deviceBytes
        guard level.has(.wholeShares) else { return stored }
        stored.bytes +=
            agents.bytesByApplication[id.index] + keyspace.loadedScripts(of: id.number).bytes
        return stored
    }

    private func memoryBytes(ofDatabase number: UInt8) -> Int {
        keyspace.memoryBytes(ofDatabase: number)
            + (level.has(.wholeShares) ? keyspace.sessionKeys.memoryBytes { $0 == number } : 0)
    }

    /// The memory that counts toward an application's share.
    package func memoryBytes(of scope: ApplicationScope) -> Int {
        var (bytes, rest) = (sessions(of: scope.id).bytes, scope.databases.bits)
        while rest != 0 {
            bytes += memoryBytes(ofDatabase: UInt8(rest.trailingZeroBitCount))
            rest &= rest - 1
        }
        return bytes
    }

    package var usage: Usage {
        let count = max(sessionUsage.all.count, (applications.ids.last?.index ?? 0) + 1)
        return Usage(
            sessions: (0..<count).compactMap(ApplicationID.init).map(sessions(of:)),
            databases: keyspace.keyCounts.enumerated().map {
                Stored(count: $1, bytes: memoryBytes(ofDatabase: UInt8($0)))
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
