// Tests how a node finds the memory of its machine, and when it warns.

import ClusterStatus
import Foundation
import Logging
import NIOCore
import RaftCore
import Testing

@testable import HoldfastServer

@Suite("The memory of the machine")
struct MemoryWatchTests {
    private var watch = MemoryWatch()

    /// The sizes are in MiB, on a machine that is sold with 1 GiB.
    private mutating func warnings(limit: Int = 512, resident: Int = 0)
        -> [MemoryWarning]
    {
        watch.physicalBytes = 940 << 20
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        watch.check(
            limit: limit << 20,
            resident: resident << 20,
            at: .zero,
            logger
        )
        return watch.warnings
    }

    @Test("a node warns well before the machine is full")
    mutating func sizes() {
        #expect(warnings(resident: 840) == [])
        #expect(warnings(resident: 860) == [.nearlyOut])
        #expect(warnings(limit: 640) == [.limitTooHigh])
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

    /// Returns what `read` finds on a host with these files, besides a group without limits.
    private func limit(_ membership: String, _ files: [String: String], _ read: (HostLimits) -> Int)
        throws -> Int
    {
        let root = NSTemporaryDirectory() + "holdfast-memory-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: root) }
        let others = [
            "proc/self/cgroup": membership, "sys/fs/cgroup/a/b/memory.max": "max",
            "sys/fs/cgroup/a/b/cpu.max": "max 100000",
            "proc/self/status": "Cpus_allowed:\tff,ffffffff",
        ]
        for (path, text) in others.merging(files, uniquingKeysWith: { $1 }) {
            let url = URL(fileURLWithPath: "\(root)/\(path)")
            try FileManager.default.createDirectory(
                at: url.deletingLastPathComponent(),
                withIntermediateDirectories: true
            )
            try Data((text + "\n").utf8).write(to: url)
        }
        return read(HostLimits(root: root))
    }

    @Test(
        "the lowest limit of a control group counts",
        arguments: [
            ("0::/a/b", "a/memory.max"), ("0::/", "memory.max"), ("0::/a/b", "a/b/memory.high"),
            ("5:cpu:/\n4:memory:/docker/1", "memory/memory.limit_in_bytes"),
        ]
    )
    func groups(membership: String, file: String) throws {
        #expect(try limit(membership, [:], \.bytes) > 1 << 20)
        #expect(try limit(membership, ["sys/fs/cgroup/\(file)": "1048576"], \.bytes) == 1 << 20)
    }

    @Test("with version 1, the limit of an ancestor counts although its files are hidden")
    func hiddenAncestor() throws {
        let stat = "cache 4096\nhierarchical_memory_limit 1048576\nhierarchical_memsw_limit 8192"
        let files = ["sys/fs/cgroup/memory/memory.stat": stat]
        #expect(try limit("4:memory:/ecs/task/container", files, \.bytes) == 1 << 20)
    }

    @Test("the quota of a service, and the allowed processors, limit the cores")
    func cores() throws {
        #expect(try limit("0::/a/b", [:], \.cores) == System.coreCount)
        #expect(try limit("0::/a/b", ["sys/fs/cgroup/a/cpu.max": "50000 100000"], \.cores) == 1)
        #expect(try limit("0::/", ["proc/self/status": "Cpus_allowed:\t00,00000020"], \.cores) == 1)
        for mount in ["cpu", "cpu,cpuacct"] {
            for (quota, cores) in [("100000", 1), ("-1", System.coreCount)] {
                let service = "sys/fs/cgroup/\(mount)/system.slice/holdfast.service/cpu.cfs_"
                let files = [service + "quota_us": quota, service + "period_us": "100000"]
                let membership = "3:cpuset:/\n2:cpu,cpuacct:/system.slice/holdfast.service"
                #expect(try limit(membership, files, \.cores) == cores)
            }
        }
    }
}
