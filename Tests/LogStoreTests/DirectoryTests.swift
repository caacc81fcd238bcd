// Tests who can use a directory: all others are refused, without any change.

import Bytes
import Foundation
import LogStore
import RaftCore
import Sealing
import Testing

@Suite("LogStore's directory")
struct DirectoryTests {
    @Test("another cluster, node or group count is refused, and nothing is written")
    func refused() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        try store.close()
        let before = try directory.contents()
        let others: [(NodeIdentity, Int)] = [
            (NodeIdentity(cluster: ClusterID(high: 7, low: 8), node: NodeID(2)), 3),
            (NodeIdentity(cluster: ClusterID(high: 7, low: 9), node: NodeID(3)), 3),
            (testNode, 4),
        ]
        for (identity, groups) in others {
            #expect(throws: LogStoreError.self) {
                _ = try LogStore.open(
                    directory: directory.path,
                    identity: identity,
                    groupCount: groups,
                    keys: .none
                )
            }
        }
        #expect(try directory.contents() == before)
        let again = try open(directory)
        _ = try again.recover()
        try again.close()
    }

    @Test("the format rises with the cluster level, and the journal continues")
    func level() throws {
        let directory = TemporaryDirectory()
        let first = try start(directory).store
        let group = GroupID(0)
        try first.store([(group, batch(term: 1, [noop(1, 1)]))])
        func format() throws -> String {
            let text = try String(contentsOf: directory.file("identity"), encoding: .utf8)
            return text.split(separator: "\n").map(String.init)[1]
        }
        #expect(try format() == "format 7", "as the first release reads it")
        let position = LogPosition(term: Term(1), index: LogIndex(1))
        let mark = SnapshotMark(position: position, membership: testVoters)
        for level in [ClusterLevel.latest, .first] {
            let writer = try first.snapshots.writer(of: group, at: mark)
            for section in testSections(group, mark) { try writer.append(section[...]) }
            try writer.finish(level: level)
            #expect(try format() == "format 13")
        }
        try first.close()
        let second = try start(directory)
        #expect(second.found[0].entries.map(\.index) == [LogIndex(1)])
        try second.store.close()
        #expect(try checked(directory).findings.isEmpty)
    }

    @Test("a directory that is open is refused")
    func inUse() throws {
        let directory = TemporaryDirectory()
        let store = try open(directory)
        #expect(throws: LogStoreError.inUse(directory: directory.path)) { _ = try open(directory) }
        try store.close()
        try open(directory).close()
    }

    @Test("an existing empty directory is accepted, even if its parent cannot be read")
    func unreadableParent() throws {
        let parent = TemporaryDirectory()
        let path = parent.path + "/data"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        #expect(chmod(parent.path, 0o100) == 0)
        defer { #expect(chmod(parent.path, 0o700) == 0) }
        try LogStore.open(directory: path, identity: testNode, groupCount: 1, keys: .none).close()
    }

    @Test("only the owner can read the files")
    func modes() throws {
        let directory = TemporaryDirectory()
        let store = try start(directory).store
        try store.store([(GroupID(0), batch(term: 1, [noop(1, 1)]))])
        let names = try FileManager.default.subpathsOfDirectory(atPath: directory.path)
        #expect(names.count >= 9)
        for name in names {
            let file = directory.path + "/" + name
            let attributes = try FileManager.default.attributesOfItem(atPath: file)
            let mode = try #require(attributes[.posixPermissions] as? NSNumber).intValue
            let wanted = name == "snapshots" ? 0o700 : 0o600
            #expect(mode == wanted, "\(name) has mode \(String(mode, radix: 8))")
        }
        try store.close()
    }
}
