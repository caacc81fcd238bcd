// Prints the current seed if the code under test traps, for example on a failed precondition.
// Otherwise the process would exit without showing which seed failed.

import Glibc

enum Trap {
    /// The current seed. Only the main thread writes it, and reads it in the signal handler.
    nonisolated(unsafe) static var seed: UInt64 = 0

    static func install() {
        for number in [SIGILL, SIGTRAP, SIGSEGV, SIGABRT, SIGBUS] {
            _ = signal(number) { _ in
                // Only async-signal-safe calls are allowed here, so format the digits by hand and
                // call `write`.
                var digits: (UInt8, UInt8) = (0, 0)
                Trap.write("seed ")
                var divisor: UInt64 = 10_000_000_000_000_000_000
                var isPastLeadingZeros = false
                while divisor > 0 {
                    let digit = Trap.seed / divisor % 10
                    isPastLeadingZeros = isPastLeadingZeros || digit > 0 || divisor == 1
                    if isPastLeadingZeros {
                        digits.0 = UInt8(ascii: "0") + UInt8(digit)
                        _ = Glibc.write(STDERR_FILENO, &digits, 1)
                    }
                    divisor /= 10
                }
                Trap.write(" failed: the code under test trapped\n")
                _exit(70)  // EX_SOFTWARE
            }
        }
    }

    private static func write(_ text: StaticString) {
        _ = Glibc.write(STDERR_FILENO, text.utf8Start, text.utf8CodeUnitCount)
    }
}
