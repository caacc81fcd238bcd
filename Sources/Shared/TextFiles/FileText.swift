// Reads the files that a user provides, up to a limit: a wrong path may name an endless device.
// Errors never quote a file, because it may contain a secret.

#if canImport(Darwin)
import Darwin
import Foundation
#elseif canImport(Musl)
import FoundationEssentials
import Musl
#else
import FoundationEssentials
import Glibc
#endif

package enum FileText {
    package struct ReadError: Error {
        package var reason: String

        static var system: Self { Self(reason: String(cString: strerror(errno))) }
        static func tooLong(_ bytes: Int) -> Self { Self(reason: "it is over \(bytes) bytes long") }
    }

    /// Returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. A pipe has UTF-8.
    package static func read(_ path: String, bytesMax: Int) throws(ReadError) -> String {
        var (status, encoding) = (stat(), String.Encoding.utf8)
        guard stat(path, &status) == 0, faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0 else {
            throw .system
        }
        guard status.st_size <= bytesMax else { throw .tooLong(bytesMax) }
        // Foundation opens only regular files.
        let text =
            status.st_mode & S_IFMT == S_IFREG
            ? try? String(contentsOfFile: path, usedEncoding: &encoding)
            : String(bytes: try bytes(path, bytesMax: bytesMax), encoding: .utf8)
        guard let text, !text.utf8.contains(0) else {
            throw ReadError(reason: "it is not UTF-8 text. Save it as UTF-8")
        }
        return text
    }

    /// Returns the first line of a file.
    package static func password(_ path: String) throws(ReadError) -> String {
        try read(path, bytesMax: 4_096).trimmedLines[0]
    }

    /// Like `password`, but refuses a file that all users can reach and read. A read-only mount is
    /// exempt: that is how a container gets its secrets, with mode 0444 or 0644.
    package static func privatePassword(_ path: String) throws(ReadError) -> String {
        let password = try password(path)
        var name = URL(filePath: path).resolvingSymlinksInPath().path
        var (status, mount) = (stat(), statvfs())
        guard stat(name, &status) == 0, status.st_mode & (S_IFMT | S_IROTH) == S_IFREG | S_IROTH,
            statvfs(name, &mount) == 0, mount.f_flag & .init(ST_RDONLY) == 0
        else { return password }
        while case let directory = splitPath(name).directory, stat(directory, &status) == 0 {
            if status.st_mode & S_IXOTH == 0 { return password }
            name = String(decoding: directory.utf8.dropLast(), as: UTF8.self)
        }
        throw ReadError(reason: "all users of this machine can read it. Run 'chmod o-r' on it")
    }

    /// Returns the lines of a file in /proc or /sys; none if it cannot be read.
    package static func systemLines(_ path: String) -> [Substring] {
        String(decoding: (try? bytes(path, bytesMax: 64 * 1024)) ?? [], as: UTF8.self)
            .split(separator: "\n")
    }

    package static func bytes(_ path: String, bytesMax: Int) throws(ReadError) -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw .system }
        defer { close(file) }
        return try bytes(of: file, bytesMax: bytesMax)
    }

    package static func bytes(of file: CInt, bytesMax: Int) throws(ReadError) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 * 1024)
        while bytes.count <= bytesMax {
            let count = readSome(file, into: &chunk)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .system }
            guard count > 0 else { return bytes }
            bytes += chunk[..<count]
        }
        throw .tooLong(bytesMax)
    }
}

/// In `FileText`, the name `read` means its own method.
private func readSome(_ file: CInt, into chunk: inout [UInt8]) -> Int {
    read(file, &chunk, chunk.count)
}
