// Tests that a directory which a restore fills never looks complete before it is.

import Foundation
import LogStore
import Sealing
import Testing

@Suite("A directory that is filled in stages")
struct StagedDirectoryTests {
    private func open(_ path: String) throws(LogStoreError) -> LogStore {
        try LogStore.open(directory: path, identity: testNode, groupCount: 3, keys: .none)
    }

    private func fill(_ target: String) throws -> StagedDirectory {
        let staging = try #require(try StagedDirectory(in: target))
        let store = try open(staging.path)
        _ = try store.recover()
        try store.close()
        return staging
    }

    private func names(in path: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path).sorted()
    }

    @Test("stays in its place, and keeps lost+found")
    func inPlace() throws {
        let directory = TemporaryDirectory()
        let target = directory.path + "/data"
        try FileManager.default.createDirectory(
            atPath: target + "/lost+found",
            withIntermediateDirectories: true
        )
        let before = FileStatus(target)?.number
        try fill(target).commit()
        #expect(FileStatus(target)?.number == before)
        #expect(try names(in: directory.path) == ["data"])
        #expect(try names(in: target).contains("lost+found"))
        #expect(try StagedDirectory(in: target) == nil)
        try open(target).abandon()
    }

    @Test("is refused after an interruption at any step, and can be filled again")
    func interrupted() throws {
        let directory = TemporaryDirectory()
        let target = directory.path + "/data"
        let stagingPath = try fill(target).path
        for name in try names(in: stagingPath) where name != "identity" {
            do {
                // A directory that is not empty cannot be replaced, so `commit` stops at this name.
                let staging = try fill(target)
                try FileManager.default.createDirectory(
                    atPath: "\(target)/\(name)/obstacle",
                    withIntermediateDirectories: true
                )
                #expect(throws: LogStoreError.self) { try staging.commit() }
            }
            #expect(throws: LogStoreError.unfinishedRestore(directory: target)) {
                _ = try open(target)
            }
        }
        // A file of the operator is never removed.
        try Data().write(to: URL(fileURLWithPath: target + "/backup"))
        #expect(try StagedDirectory(in: target) == nil)
        #expect(unlink(target + "/backup") == 0)
        try fill(target).commit()
        let store = try open(target)
        _ = try store.recover()
        try store.close()
    }
}
