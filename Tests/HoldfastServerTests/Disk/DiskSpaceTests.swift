// The ballast in a real directory, with made-up numbers for the free space.

import Foundation
import NIOCore
import Replica
import Synchronization
import TestKit
import Testing

@testable import ClusterConfig
@testable import HoldfastServer
@testable import NodeStorage

private final class Disk {
    let path = NSTemporaryDirectory() + "holdfast-space-\(UUID().uuidString)"
    let words = RecordedLog()
    let space: DiskSpace

    static let marks = FreeSpaceThresholds(low: 1 << 20, reserve: 1 << 18, ballast: 1 << 16)

    init(isThere: Bool = true) throws {
        let numbers = Numbers()
        self.numbers = numbers
        if isThere {
            try FileManager.default.createDirectory(
                atPath: path,
                withIntermediateDirectories: true
            )
        }
        space = DiskSpace(directory: path, marks: Self.marks, logger: words.logger) { _ in
            let free = numbers.free.withLock { $0 }
            guard let free else { return .failure(IOError(errnoCode: EIO, reason: "statvfs")) }
            return .success(free)
        }
    }

    deinit {
        // If the directory was never created, there is nothing to remove.
        try? FileManager.default.removeItem(atPath: path)
    }

    private let numbers: Numbers

    private final class Numbers: Sendable {
        /// Free bytes; `nil` if the disk does not report them.
        let free = Mutex<UInt64?>(1 << 30)
    }

    func leave(free: UInt64?) { numbers.free.withLock { $0 = free } }

    func check(_ free: UInt64?) -> SpaceLevel {
        leave(free: free)
        return space.check(reusable: 0)
    }

    var ballast: Int? {
        let attributes = try? FileManager.default.attributesOfItem(atPath: path + "/ballast")
        return attributes?[.size] as? Int
    }
}

@Suite("The free space of a disk")
struct DiskSpaceTests {
    @Test("the ballast is created if there is space, removed once, and created again")
    func ballast() throws {
        let disk = try Disk()
        #expect(disk.check(1 << 30) == .ample)
        #expect(disk.ballast == 1 << 16)
        #expect(disk.check(1 << 17) == .exhausted, "its size is too small to help")
        #expect(disk.ballast == nil)
        for _ in 0..<3 { #expect(disk.check(1 << 17) == .exhausted) }
        #expect(disk.words.all(with: "removed the ballast").count == 1)
        #expect(disk.check(1 << 19) == .low)
        _ = disk.check(1 << 30)
        #expect(disk.check(1 << 30) == .ample)
        #expect(disk.ballast == 1 << 16)
    }

    @Test("a node that cannot create the ballast does without it, and logs that once")
    func waived() throws {
        let disk = try Disk(isThere: false)
        for _ in 0..<3 { #expect(disk.check(1 << 30) == .ample) }
        #expect(disk.words.all(with: "cannot create the ballast").count == 1)
        for _ in 0..<3 { #expect(disk.check(1) == .exhausted) }
        #expect(disk.words.all(with: "removed the ballast").isEmpty)
        #expect(disk.check(1 << 30) == .ample)
    }

    @Test("a ballast of another size is replaced")
    func otherSize() throws {
        let disk = try Disk()
        try Data(count: 100).write(to: URL(fileURLWithPath: disk.path + "/ballast"))
        #expect(disk.check(1 << 30) == .ample)
        #expect(disk.ballast == 1 << 16)
    }

    @Test("startup counts the ballast of any directory as free space, and does not touch it")
    func start() async throws {
        let disk = try Disk()
        let file = URL(fileURLWithPath: disk.path + "/ballast")
        try Data(count: 100).write(to: file)
        disk.leave(free: 1)
        await disk.space.waitForSpace()
        #expect(disk.ballast == 100)
        #expect(disk.space.level == .low)
        let busy = try Disk()
        let snapshots = busy.path + "/snapshots"
        try FileManager.default.createDirectory(
            atPath: snapshots,
            withIntermediateDirectories: true
        )
        let received = snapshots + "/unfinished-1"
        try Data(count: 1 << 20).write(to: URL(fileURLWithPath: received))
        busy.leave(free: 1)
        await busy.space.waitForSpace()
        #expect(busy.space.level != .exhausted)
        #expect(FileManager.default.fileExists(atPath: received))
        #expect(busy.check(1) == .exhausted, "it has not been removed")
        let fresh = try Disk()
        await fresh.space.waitForSpace()
        #expect(fresh.ballast == nil)
        #expect(fresh.check(1 << 30) == .ample)
        #expect(fresh.ballast == 1 << 16)
    }

    @Test("the snapshot of the largest group must fit on the disk")
    func largestGroup() throws {
        let disk = try Disk()
        #expect(disk.check(1 << 30) == .ample)
        disk.space.expect(snapshotOf: 1 << 30)
        #expect(disk.check((1 << 30) - 1) == .low)
    }

    @Test("if the disk does not report its free space, the level stays, and that is logged once")
    func unknown() throws {
        let disk = try Disk()
        #expect(disk.check(1 << 19) == .low)
        for _ in 0..<3 { #expect(disk.check(nil) == .low) }
        #expect(disk.words.all(with: "cannot read the free space").count == 1)
        #expect(disk.words.all(with: "directory=\(disk.path) reason=statvfs").count == 1)
        #expect(disk.words.all(with: "Input/output error").count == 1)
    }
}
