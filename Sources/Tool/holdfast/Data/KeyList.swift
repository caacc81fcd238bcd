// Writes the names of keys to a file that only its owner can read: they contain ids of sessions.

import Glibc
import NodeBasics

struct KeyList {
    private let path: String
    private let file: UnsafeMutablePointer<FILE>

    init(creating path: String) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0, let file = fdopen(descriptor, "w") else {
            fail(
                .usage(
                    "cannot create \(path): \(String(cString: strerror(errno))); name a new file"
                )
            )
        }
        (self.path, self.file) = (path, file)
    }

    /// Adds a line, with the name quoted as redis-cli reads it.
    func add(_ label: String, _ key: [UInt8]) {
        let name = key.map { byte -> String in
            let isPlain = (0x20...0x7e).contains(byte) && !#""\"#.utf8.contains(byte)
            return isPlain
                ? String(Unicode.Scalar(byte))
                : (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
        }
        guard fputs("\(label) \"\(name.joined())\"\n", file) >= 0, fflush(file) == 0 else {
            fail(.unavailable("cannot write \(path): \(String(cString: strerror(errno)))"))
        }
    }
}
