// Which swap areas could bring sessions to a disk, by copies of files in /proc and /sys.

import CoreFoundation
import Foundation
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("Swap")
struct SwapSpaceTests {
    private let root = NSTemporaryDirectory() + "holdfast-swap-\(UUID().uuidString)"

    /// Returns the exposed areas of a host with these swap areas and files.
    private func exposed(_ swaps: [String], _ files: [String: String] = [:]) throws -> [String] {
        defer { try? FileManager.default.removeItem(atPath: root) }
        let head = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"
        let areas = swaps.map { "\($0)\t\t8388604\t\t0\t\t-2\n" }
        var files = files
        files["/proc/swaps"] = head + areas.joined()
        for (path, text) in files {
            let file = URL(fileURLWithPath: root + path)
            try FileManager.default.createDirectory(
                at: file.deletingLastPathComponent(),
                withIntermediateDirectories: true
            )
            try text.write(to: file, atomically: false, encoding: .utf8)
        }
        return SwapSpace(root: root).exposed()
    }

    @Test("swap on a partition or in a file of a disk is exposed")
    func plain() throws {
        #expect(try exposed([]) == [])
        let areas = ["/dev/sda2                               partition", "/swapfile file"]
        #expect(try exposed(areas) == ["/dev/sda2", "/swapfile"])
        #expect(SwapSpace(root: root).exposed() == [], "a host without /proc/swaps has no swap")
    }

    @Test("compressed memory is not exposed, unless it has a disk behind it")
    func compressed() throws {
        let place = "/sys/class/block/zram0"
        var files = ["\(place)/mm_stat": "0 0 0 0 0 0 0 0 0\n"]
        #expect(try exposed(["/dev/zram0 partition"], files) == [])
        files["\(place)/backing_dev"] = "none\n"
        #expect(try exposed(["/dev/zram0 partition"], files) == [])
        files["\(place)/backing_dev"] = "/dev/sda3\n"
        #expect(try exposed(["/dev/zram0 partition"], files) == ["/dev/zram0"])
    }

    @Test("an encrypted device is not exposed, nor a volume on encrypted devices only")
    func encrypted() throws {
        let block = "/sys/class/block"
        let files = [
            "\(block)/dm-0/dm/uuid": "CRYPT-LUKS2-0b0c-luks\n",
            "\(block)/dm-0/slaves/sda3/partition": "3\n",
            "\(block)/dm-1/dm/uuid": "LVM-x1\n",
            "\(block)/dm-1/slaves/dm-0/dm/uuid": "CRYPT-LUKS2-0b0c-luks\n",
            "\(block)/dm-2/dm/uuid": "LVM-x2\n",
            "\(block)/dm-2/slaves/dm-0/dm/uuid": "CRYPT-LUKS2-0b0c-luks\n",
            "\(block)/dm-2/slaves/sdb1/partition": "1\n",
        ]
        let areas = (0...2).map { "/dev/dm-\($0) partition" }
        #expect(try exposed(areas, files) == ["/dev/dm-2"])
    }

    @Test("a file is as safe as the device that it is on")
    func file() throws {
        #expect(SwapSpace.number(0x0801) == "8:1")
        #expect(SwapSpace.number(0x1234_5678_9abc_def0) == "\(0x1234_5000 + 0xcde):\(0x6789_abf0)")
        var status = stat()
        try #require(stat(NSTemporaryDirectory(), &status) == 0)
        let place = "/sys/dev/block/\(SwapSpace.number(UInt64(status.st_dev)))"
        let files = ["/swap file": "", "\(place)/dm/uuid": "CRYPT-PLAIN-x\n"]
        #expect(try exposed([#"/swap\040file file"#], files) == [])
        #expect(try exposed([#"/swap\040file file"#], ["/swap file": ""]) == ["/swap file"])
    }

    @Test("a process whose control group may not swap is safe")
    func keptOut() throws {
        let area = "/dev/sda2 partition"
        let own = ["/proc/self/cgroup": "0::/system.slice/holdfastd.service\n"]
        let group = "/sys/fs/cgroup/system.slice"
        func exposed(_ limits: [String: String]) throws -> [String] {
            try self.exposed([area], own.merging(limits) { $1 })
        }
        #expect(try exposed(["\(group)/holdfastd.service/memory.swap.max": "0\n"]) == [])
        #expect(try exposed(["\(group)/memory.swap.max": "0\n"]) == [])
        #expect(try exposed(["/sys/fs/cgroup/memory.swap.max": "0\n"]) == [])
        let unlimited = ["\(group)/holdfastd.service/memory.swap.max": "max\n"]
        #expect(try exposed(unlimited) == ["/dev/sda2"])
    }
}
