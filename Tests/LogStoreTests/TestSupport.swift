// Functions that the tests of the log share: temporary directories, first snapshots, and the data
// that a startup finds.

import Foundation
import RaftCore
import Sealing
import TestKit
import Testing

@testable import LogStore

/// A directory that is removed with this value.
final class TemporaryDirectory {
    let path: String
    /// The keys of the store that is opened in it.
    let keys: SealingKeys

    init(keys: SealingKeys = .none) {
        self.keys = keys
        path = NSTemporaryDirectory() + "holdfast-log-\(UUID().uuidString)"
    }

    /// Creates a copy of another directory, like one that a crash leaves behind.
    convenience init(copyOf other: TemporaryDirectory) throws {
        self.init(keys: other.keys)
        try FileManager.default.copyItem(atPath: other.path, toPath: path)
    }

    deinit {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            // Nothing was created in it.
            return
        }
    }

    func file(_ name: String) -> URL { URL(fileURLWithPath: path + "/" + name) }

    /// The names of the snapshot files, sorted.
    func snapshotNames() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path + "/snapshots").sorted()
    }

    /// The bytes of all files, by their relative path.
    func contents() throws -> [String: Data] { try filesBelow(path) }

    /// The files in the directory that the process has open.
    func openFiles() -> [String] {
        let files = FileManager.default
        let own = "/proc/self/fd"
        // A file that another test closes meanwhile has no path any more.
        return (try? files.contentsOfDirectory(atPath: own))?
            .compactMap { try? files.destinationOfSymbolicLink(atPath: "\(own)/\($0)") }
            .filter { $0.hasPrefix(path) } ?? ["\(own) is not there"]
    }
}

/// Creates a ring with one random key.
func testRing() -> KeyRing { KeyRing(active: .now) }

func testKeys() -> SealingKeys { SealingKeys(testRing(), seals: true) }

let testNode = NodeIdentity(cluster: ClusterID(high: 7, low: 9), node: NodeID(2))
let testVoters = Membership(voters: [NodeID(1), NodeID(2), NodeID(3)])

func open(_ directory: TemporaryDirectory, groups: Int = 3) throws(LogStoreError) -> LogStore {
    try LogStore.open(
        directory: directory.path,
        identity: testNode,
        groupCount: groups,
        keys: directory.keys
    )
}

/// Opens the directory, reads it, and creates the first snapshots if there are none, like a node.
func start(
    _ directory: TemporaryDirectory,
    groups: Int = 3
) throws -> (store: LogStore, found: [RecoveredGroup]) {
    let store = try open(directory, groups: groups)
    let found = try store.recover()
    for group in found where group.snapshot == nil {
        let mark = SnapshotMark(position: .origin, membership: testVoters)
        try store.snapshots.write(group.group, mark)
    }
    return (store, found)
}

/// Returns the groups that a startup finds in a copy of the directory.
func found(
    in directory: TemporaryDirectory,
    groups: Int = 3,
    lostGroups: LostGroups = .fail
) throws -> [RecoveredGroup] {
    let copy = try TemporaryDirectory(copyOf: directory)
    defer { #expect(copy.openFiles() == [], "a start leaves files open") }
    let store = try open(copy, groups: groups)
    let groups: [RecoveredGroup]
    do {
        groups = try store.recover(lostGroups: lostGroups)
        try checkSnapshots(of: groups, in: store)
    } catch {
        store.abandon()
        throw error
    }
    try store.close()
    return groups
}

private func checkSnapshots(of groups: [RecoveredGroup], in store: LogStore) throws {
    for group in groups {
        guard let mark = group.snapshot else { continue }
        let reader = try #require(
            try store.snapshots.reader(of: group.group, at: mark.position)
        )
        #expect(try reader.collected() == testSections(group.group, mark))
    }
}

/// Returns the report of a check of the directory, with the keys of its stores or with others.
func checked(
    _ directory: TemporaryDirectory,
    _ keys: SealingKeys? = nil
) throws(LogStoreError) -> DirectoryReport {
    try DirectoryCheck.run(
        directory.path,
        keys: keys ?? directory.keys,
        progress: { _, _, _ in },
        load: { (reader) throws(LogStoreError) in try reader.sections { _ in } }
    )
}

/// Returns sections that contain their group and position: one that can be compressed, one that
/// cannot, and an empty one.
func testSections(_ group: GroupID, _ mark: SnapshotMark) -> [[UInt8]] {
    var random = SeededRandom(mark.position.index.rawValue &* 31 &+ UInt64(group.rawValue))
    let name = Array("group \(group.rawValue) at \(mark.position.index.rawValue). ".utf8)
    let noise = random.bytes(60)
    return [Array(repeatElement(name, count: 8).joined()), noise, []]
}

extension SnapshotFiles {
    /// Writes a complete snapshot with the test sections.
    func write(_ group: GroupID, _ mark: SnapshotMark) throws {
        let writer = try writer(of: group, at: mark)
        for section in testSections(group, mark) { try writer.append(section[...]) }
        try writer.finish()
    }
}

extension SnapshotReader {
    func collected() throws -> [[UInt8]] {
        var sections: [[UInt8]] = []
        try self.sections { sections.append(Array($0)) }
        return sections
    }

    /// Reads the bytes of the file in chunks.
    func bytes(inPieces bytesMax: Int = 100) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let chunk = try read(at: UInt64(bytes.count), bytesMax: bytesMax)
            guard case .bytes(let piece, let isLast) = chunk else { throw LogStoreError.closed }
            bytes += piece
            if isLast { return bytes }
        }
    }
}

func noop(_ term: UInt64, _ index: UInt64) -> Entry {
    Entry(term: Term(term), index: LogIndex(index), content: .noop)
}

func command(_ term: UInt64, _ index: UInt64, bytes: Int) -> Entry {
    let payload = [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: bytes)
    return Entry(term: Term(term), index: LogIndex(index), content: .command(payload[...]))
}

func batch(
    term: UInt64,
    base: LogPosition? = nil,
    _ entries: [Entry]
) -> PersistBatch {
    PersistBatch(
        mark: PersistMark(hardStateTerm: Term(term), last: entries.last?.position ?? .origin),
        hardState: HardState(term: Term(term)),
        base: base,
        entries: entries
    )
}

extension CleaningRule {
    /// Cleans early and in small steps.
    static func small(_ random: inout SeededRandom) -> CleaningRule {
        CleaningRule(
            obsoleteBytesMin: 2_000 + random.below(20_000),
            readBytesMax: 100 + random.below(8_000),
            removedRowsMax: 1 + random.below(30),
            removedBytesMax: 500 + random.below(20_000)
        )
    }
}

extension LogStore {
    /// Reads everything, and accepts each valid snapshot.
    func recover(
        lostGroups: LostGroups = .fail
    ) throws(LogStoreError) -> [RecoveredGroup] {
        try recover(lostGroups: lostGroups) { (reader) throws(LogStoreError) in
            try reader.sections { _ in }
        }
    }
}

extension LogStore {
    /// The size of the journal's rows, and of those that are still needed.
    var journalBytes: (total: Int, live: Int) { (map.totalBytes, map.liveBytes) }
}

extension Journal {
    /// Makes every later write fail, like a failed disk.
    func failFromNowOn() throws { try database.executeScript("PRAGMA query_only = 1") }
}
