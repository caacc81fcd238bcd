// Tests how a node finds the memory of its machine, and when it warns.

import ClusterStatus
import Foundation
import Logging
import RaftCore
import Testing

@testable import HoldfastServer

@Suite("The memory of the machine")
struct MemoryWatchTests {
    private var watch = MemoryWatch()

    /// The sizes are in MiB, on a machine that is sold with 1 GiB.
    private mutating func warnings(limit: Int = 512, data: Int = 0, resident: Int = 0)
        -> [MemoryWarning]
    {
        watch.machineBytes = 940 << 20
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        watch.check(
            limit: limit << 20,
            data: data << 20,
            resident: resident << 20,
            at: .zero,
            logger
        )
        return watch.warnings
    }

    @Test("a node warns well before the machine is full")
    mutating func sizes() {
        #expect(warnings(data: 512, resident: 840) == [])
        #expect(warnings(data: 512, resident: 860) == [.nearlyOut])
        #expect(warnings(limit: 640) == [.limitTooHigh])
        #expect(warnings(limit: 0, data: 400, resident: 500) == [])
        #expect(warnings(limit: 0, data: 450, resident: 500) == [.noLimit])
        #expect(warnings(limit: 0, resident: 600) == [.noLimit], "while it loads its data")
    }

    @Test("a short wait for a snapshot is counted, and a long one is reported for a while")
    mutating func slowed() {
        for (ticks, isSlowed, expected) in [
            (10, true, 0), (100, true, 1), (200, false, 1), (300, false, 0),
        ] {
            for _ in 0..<ticks { watch.count(milliseconds: 50, isSlowed: isSlowed) }
            #expect(warnings().count == expected)
        }
        #expect(watch.slowedMilliseconds == 5_500)
    }

    @Test(
        "the lowest limit of a control group counts",
        arguments: [
            ("0::/a/b", "a/memory.max"), ("0::/", "memory.max"),
            ("5:cpu:/\n4:memory:/docker/1", "memory/memory.limit_in_bytes"),
        ]
    )
    func groups(membership: String, file: String) throws {
        let root = NSTemporaryDirectory() + "holdfast-memory-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        #expect(HostLimits(root: root).bytes > 1 << 20)
        let files = [
            "proc/self/cgroup": membership, "sys/fs/cgroup/a/b/memory.max": "max",
            "sys/fs/cgroup/\(file)": "1048576", "sys/fs/cgroup/a/cpu.max": "50000 100000",
            "sys/fs/cgroup/a/b/cpu.max": "max 100000",
        ]
        for (path, text) in files {
            let url = URL(fileURLWithPath: "\(root)/\(path)")
            try FileManager.default.createDirectory(
                at: url.deletingLastPathComponent(),
                withIntermediateDirectories: true
            )
            try Data((text + "\n").utf8).write(to: url)
        }
        #expect(HostLimits(root: root).bytes == 1 << 20)
        if membership == "0::/a/b" { #expect(HostLimits(root: root).cores == 1) }
    }
}
