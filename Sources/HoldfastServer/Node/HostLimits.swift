// Finds how much memory and how many cores this process can get: the least of the host's, of the
// limits of its control groups, and of its own limits.

import ClusterConfig
import Glibc
import NIOCore

struct HostLimits {
    /// The directory that contains /proc and /sys; tests use their own.
    var root = ""

    var bytes: Int {
        let physical = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        let limits = settings("memory.max") + settings("memory.limit_in_bytes", of: "memory")
        return limits.compactMap(\.first).reduce(max(0, physical), min)
    }

    /// `System.coreCount` knows a container's quota, but not that of a service or of a pod.
    var cores: Int {
        settings("cpu.max").filter { $0.count == 2 && $0[0] > 0 && $0[1] > 0 }
            .reduce(System.coreCount) { min($0, ($1[0] - 1) / $1[1] + 1) }
    }

    /// What `ulimit -v` and `-d` leave. They also count mapped pages that are not resident.
    var bytesWithinOwnLimits: Int {
        [(RLIMIT_AS, 0), (RLIMIT_DATA, 5)].reduce(.max) { least, kind in
            var limit = rlimit()
            guard getrlimit(__rlimit_resource_t(kind.0.rawValue), &limit) == 0,
                let bytes = Int(exactly: limit.rlim_cur)
            else { return least }
            let figures = ProcessStatistics.memoryFigures
            let unused = figures.count > 5 ? max(0, figures[kind.1] - figures[1]) : 0
            return min(least, max(0, bytes - unused))
        }
    }

    /// Returns the numbers in a file of each control group. Only version 1 has a `controller`.
    private func settings(_ file: String, of controller: String = "") -> [[Int]] {
        lines("/proc/self/cgroup").flatMap { line -> [[Int]] in
            // The hierarchy, its controllers (none in version 2), and the path.
            let fields = line.split(
                separator: UInt8(ascii: ":"),
                maxSplits: 2,
                omittingEmptySubsequences: false
            )
            guard fields.count == 3, fields[1].elementsEqual(controller.utf8)
            else { return [] }
            let names = fields[2].split(separator: UInt8(ascii: "/")).map(Self.text)
            // Ancestors limit a group too, and a container sees its own group as the root.
            return (0...names.count).compactMap { depth in
                let path = (["/sys/fs/cgroup", controller] + names.prefix(depth) + [file]).joined(
                    separator: "/"
                )
                return lines(path).first?.split(separator: UInt8(ascii: " ")).compactMap {
                    Int(Self.text($0))
                }
            }
        }
    }

    private static func text(_ bytes: ArraySlice<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }

    /// Returns no lines if the file cannot be read.
    private func lines(_ path: String) -> [ArraySlice<UInt8>] {
        let text = (try? FileText.read(root + path, bytesMax: 64 * 1024)) ?? ""
        return Array(text.utf8).split(separator: UInt8(ascii: "\n"))
    }
}
