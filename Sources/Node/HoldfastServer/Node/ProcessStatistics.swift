// Reads the kernel's statistics about this process.

import Glibc
import TextFiles

struct ProcessStatistics {
    var residentBytes = Self.residentBytes ?? 0
    var cpuMicroseconds: UInt64 = 0
    var openFiles = Self.count("/proc/self/fd")
    var openFilesMax = 0

    init() {
        var usage = rusage()
        if getrusage(RUSAGE_SELF.rawValue, &usage) == 0 {
            cpuMicroseconds = [usage.ru_utime, usage.ru_stime].reduce(0) {
                $0 + UInt64($1.tv_sec) * 1_000_000 + UInt64($1.tv_usec)
            }
        }
        var limit = rlimit()
        if getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 {
            openFilesMax = Int(clamping: limit.rlim_cur)
        }
    }

    /// The memory of the process that is in RAM; `nil` if the kernel does not report it.
    static var residentBytes: Int? {
        memoryFigures.dropFirst().first
    }

    private static func count(_ path: String) -> Int {
        guard let directory = opendir(path) else { return 0 }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        // Exclude `.`, `..` and the descriptor that `opendir` has opened.
        return max(0, count - 3)
    }

    /// The numbers of /proc/self/statm, in bytes.
    static var memoryFigures: [Int] {
        let text = FileText.systemLines("/proc/self/statm").first ?? ""
        let page = sysconf(Int32(_SC_PAGESIZE))
        return text.split(separator: " ").compactMap { Int($0) }.map { $0 * page }
    }
}
