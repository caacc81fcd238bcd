// Checks whether the memory of this process, which contains every session unencrypted, can be
// swapped to a disk. That would defeat encryption at rest.

import Glibc
import LogStore
import TextFiles

struct SwapSpace {
    /// The directory that contains /proc and /sys; tests use their own.
    var root = ""

    /// Returns the swap areas on disks that do not seem to be encrypted; none if the process's
    /// control group keeps it out of swap.
    func exposed() -> [String] {
        guard !isSwapDisabled else { return [] }
        var exposed: [String] = []
        // After a header line: name, type, size, used, priority.
        for line in lines("/proc/swaps").dropFirst() {
            let fields = line.split(whereSeparator: \.isWhitespace)
            guard fields.count >= 2 else { continue }
            // A space in the name is written as `\040`.
            let path = fields[0].split(separator: "\\040").joined(separator: " ")
            let device = fields[1] == "file" ? device(holding: path) : device(named: path)
            if !isSafe(device) { exposed.append(path) }
        }
        return exposed
    }

    /// Whether swap is disabled for the process's control group or one of its ancestors.
    private var isSwapDisabled: Bool {
        guard let entry = lines("/proc/self/cgroup").first(where: { $0.hasPrefix("0::") }) else {
            return false
        }
        var group = entry.dropFirst(3)
        while true {
            if lines("/sys/fs/cgroup\(group)/memory.swap.max").first == "0" { return true }
            guard let slash = group.lastIndex(of: "/") else { return false }
            group = group[..<slash]
        }
    }

    // MARK: Devices, by their directories in /sys

    private func device(named path: String) -> String {
        "\(root)/sys/class/block/\(path.split(separator: "/").last ?? "")"
    }

    /// Returns the device that contains a file. A file system without its own device has a number
    /// that /sys does not know.
    private func device(holding path: String) -> String {
        guard let status = FileStatus(root + path) else { return "" }
        return "\(root)/sys/dev/block/\(Self.number(status.device))"
    }

    /// Formats a device number as MAJOR:MINOR. Swift cannot use the macros of sysmacros.h.
    static func number(_ device: UInt64) -> String {
        let major = device >> 8 & 0xfff | device >> 32 & ~0xfff
        let minor = device & 0xff | device >> 12 & 0xffff_ff00
        return "\(major):\(minor)"
    }

    /// Whether a device is zram, is encrypted, or is backed only by such devices.
    private func isSafe(_ device: String) -> Bool {
        // Only zram has this file. It may have a disk behind it, for rarely used pages.
        if access("\(device)/mm_stat", F_OK) == 0 {
            return ["none", nil].contains(FileText.systemLines("\(device)/backing_dev").first)
        }
        if FileText.systemLines("\(device)/dm/uuid").first?.hasPrefix("CRYPT-") == true {
            return true
        }
        var backingDevices = glob_t()
        defer { globfree(&backingDevices) }
        guard glob("\(device)/slaves/*", 0, nil, &backingDevices) == 0 else { return false }
        return (0..<Int(backingDevices.gl_pathc)).allSatisfy { index in
            backingDevices.gl_pathv[index].map { isSafe(String(cString: $0)) } ?? false
        }
    }

    private func lines(_ path: String) -> [Substring] { FileText.systemLines(root + path) }
}
