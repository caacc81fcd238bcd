// Keeps memory out of core dumps: they would write the keys and every session unencrypted to the
// disk.

import Glibc

package enum CoreFiles {
    /// Excludes the memory of this process and its children from core dumps, whatever their
    /// destination. Must be called before any key is read.
    package static func excludeMemory() {
        // A bit for each kind of memory (core(5)). Without this file, the kernel writes no core
        // dumps.
        let file = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        _ = write(file, "0", 1)
    }
}
