// Draws secure random bytes with one system call. `SystemRandomNumberGenerator` makes a call for
// each number. Nothing is kept for later: a cloned virtual machine would use the same bytes again.

import Glibc

package enum SystemRandom {
    /// Returns `count` bytes, at most 256, from the kernel's secure random source.
    package static func bytes(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        guard getentropy(&bytes, count) == 0 else {
            // A sandbox may forbid the call. The standard library then reads /dev/urandom.
            return bytes.map { _ in .random(in: 0...255) }
        }
        return bytes
    }
}
