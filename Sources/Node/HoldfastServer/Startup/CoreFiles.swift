// Keeps memory out of core dumps: they would write the keys and every session unencrypted to the
// disk.

import Glibc

package enum CoreFiles {
    /// Excludes the memory of this process and its children from core dumps, whatever their
    /// destination. Must be called before any key is read.
    package static func excludeMemory() {
        // The filter has a bit for each kind of memory to dump (core(5)). If the file is missing,
        // the kernel does not support core dumps.
        let file = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        _ = write(file, "0", 1)
    }
}
