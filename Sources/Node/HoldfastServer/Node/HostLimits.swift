// Finds how much memory and how many cores this process can get: the least of the host's, of the
// limits of its control groups, and of its own limits.

import ClusterConfig
import Glibc
import NIOCore
import NodeCore
import TextFiles

struct HostLimits {
    /// The directory that contains /proc and /sys; tests use their own.
    var root = ""

    /// Above `memory.high` the kernel ends no process, but slows it down until it is useless.
    var bytes: Int {
        let physical = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        let files =
            groups().flatMap { [$0 + "/memory.max", $0 + "/memory.high"] }
            + groups(of: "memory").map { $0 + "/memory.limit_in_bytes" }
        // Version 1 also shows the limit of the ancestors that a container cannot see.
        let inherited = groups(of: "memory").flatMap { lines($0 + "/memory.stat") }
            .compactMap { Int($0.trimmingPrefix("hierarchical_memory_limit ")) }
        return (files.compactMap { numbers($0).first } + inherited).reduce(max(0, physical), min)
    }

    /// `System.coreCount` knows a container's quota, but not that of a service or of a pod, nor the
    /// processors that `taskset` or `CPUAffinity` allow.
    var cores: Int {
        let quotas =
            groups().map { numbers($0 + "/cpu.max") }
            + groups(of: "cpu").map {
                numbers($0 + "/cpu.cfs_quota_us") + numbers($0 + "/cpu.cfs_period_us")
            }
        return quotas.filter { $0.count == 2 && $0[0] > 0 && $0[1] > 0 }
            .reduce(min(System.coreCount, allowedProcessors)) { min($0, ($1[0] - 1) / $1[1] + 1) }
    }

    private var allowedProcessors: Int {
        let name = "Cpus_allowed:"
        let mask = lines("/proc/self/status").first { $0.hasPrefix(name) }?.dropFirst(name.count)
        let count = (mask ?? "").compactMap(\.hexDigitValue).reduce(0) { $0 + $1.nonzeroBitCount }
        return count > 0 ? count : .max
    }

    /// What `ulimit -v` and `-d` leave. They also count mapped pages that are not resident.
    var bytesWithinOwnLimits: Int {
        ownLimits.reduce(.max) { least, limit in
            let figures = ProcessStatistics.memoryFigures
            let unused = figures.count > 5 ? max(0, figures[limit.figure] - figures[1]) : 0
            return min(least, max(0, limit.bytes - unused))
        }
    }

    /// The least of all limits, regardless of the mappings, and so the same at each start.
    var nominalBytes: Int { ownLimits.map(\.bytes).reduce(bytes, min) }

    /// Each limit that is set, with the position of what it counts in `memoryFigures`.
    private var ownLimits: [(bytes: Int, figure: Int)] {
        [(RLIMIT_AS, 0), (RLIMIT_DATA, 5)].compactMap { resource, figure in
            var limit = rlimit()
            guard getrlimit(__rlimit_resource_t(resource.rawValue), &limit) == 0 else { return nil }
            return Int(exactly: limit.rlim_cur).map { ($0, figure) }
        }
    }

    /// Returns the directories of the control groups. Only version 1 has a `controller`.
    private func groups(of controller: String = "") -> [String] {
        lines("/proc/self/cgroup").flatMap { line -> [String] in
            // The hierarchy, its controllers (none in version 2), and the path.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3, ",\(fields[1]),".contains(",\(controller),") else { return [] }
            let names = fields[2].split(separator: "/").map(String.init)
            // A hierarchy of several controllers is mounted by all their names, or linked by each.
            return Set([controller, String(fields[1])]).flatMap { mount in
                // Ancestors limit a group too, and a container sees its own group as the root.
                (0...names.count).map {
                    (["/sys/fs/cgroup", mount] + names.prefix($0)).joined(separator: "/")
                }
            }
        }
    }

    private func numbers(_ path: String) -> [Int] {
        (lines(path).first ?? "").split(separator: " ").compactMap { Int($0) }
    }

    private func lines(_ path: String) -> [Substring] { FileText.systemLines(root + path) }
}

extension ServerLimits {
    /// The other half is for logs, snapshots, connections and the program (`MemoryGovernor`). Below
    /// 480 MiB, they need more than that.
    static func defaultMemory(of hostBytes: Int) -> Int {
        let mebibytes = hostBytes >> 20
        return max(8, min(mebibytes / 2, (mebibytes - 160) * 3 / 4)) << 20
    }

    /// Read once, before any data is loaded: `bytesWithinOwnLimits` changes with the mappings.
    private static let hostBytes = min(HostLimits().bytes, HostLimits().bytesWithinOwnLimits)

    /// Returns how many connections fit into three eighths of the memory beside the data.
    func connectionsMax(hasTLS: Bool, hostBytes: Int = hostBytes) -> Int {
        let host = min(hostBytes, MemoryGovernor.hostBytes(forLimit: memoryBytesMax))
        let cost = hasTLS ? Limits.connectionBytes.tls : Limits.connectionBytes.plain
        return max(host - memoryBytesMax, 128 << 20) / 8 * 3 / cost
    }

    /// The limits as this process applies them.
    var inForce: ServerLimits {
        var limits = OpenFiles.process.fit(self)
        if memoryBytesMax == 0 { limits.memoryBytesMax = Self.defaultMemory(of: Self.hostBytes) }
        return limits
    }
}
