// Draws secure random bytes with one system call. `SystemRandomNumberGenerator` makes a call for
// each number. Nothing is kept for later: a cloned virtual machine would use the same bytes again.

#if canImport(Glibc)
import Glibc
#endif

package enum SystemRandom {
    /// Returns `count` bytes, at most 256, from the kernel's secure random source.
    package static func bytes(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeatElement(0, count: count))
        #if canImport(Glibc)
        if getentropy(&bytes, count) == 0 { return bytes }
        #endif
        // A sandbox may forbid the call. The standard library's source is secure too, but slower.
        for index in bytes.indices { bytes[index] = .random(in: 0...255) }
        return bytes
    }
}
