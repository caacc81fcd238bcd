// The user and password that the client sends on each connection.

import Bytes
import NIOCore
import NIOPosix

#if canImport(Darwin)
import Darwin
#elseif canImport(Musl)
import Musl
#else
import Glibc
#endif

extension HoldfastClient {
    /// A user name and password for logging in to the cluster.
    public struct Credentials: Sendable, CustomStringConvertible, CustomReflectable {
        private enum Source: Sendable {
            case text(String)
            case file(String)
        }

        /// The user's name.
        public let user: String
        private let source: Source

        /// Creates credentials with a given password.
        ///
        /// - Parameters:
        ///   - user: The user's name.
        ///   - password: The user's password.
        public init(user: String, password: String) {
            self.user = user
            source = .text(password)
        }

        /// Creates credentials that read the password from a file, such as a mounted secret.
        ///
        /// The password is the first line, without trailing spaces and tabs. The file is UTF-8, or
        /// UTF-16 with a byte order mark, and has at most 4,096 bytes. The client reads the file
        /// for each new connection, so you can change the password while the program runs: if the
        /// cluster has accepted this client before, calls wait for the new file until their
        /// deadline.
        ///
        /// - Parameters:
        ///   - user: The user's name.
        ///   - path: The file's path.
        public init(user: String, passwordFile path: String) {
            self.user = user
            source = .file(path)
        }

        /// The user's name, without the password.
        public var description: String { user }

        /// A mirror without the password, for `dump` and the like.
        public var customMirror: Mirror { Mirror(self, children: ["user": user]) }

        var passwordFile: String? { if case .file(let path) = source { path } else { nil } }

        /// Returns a name or password from a variable as if it were in a file. A variable that was
        /// filled from a file may still have its byte order mark or its line end.
        package static func firstLine(of text: String) -> String {
            guard let normalized = try? UserText.string(Array(text.utf8)) else { return text }
            let line = normalized.utf8.prefix { $0 != UInt8(ascii: "\n") }
            return String(decoding: line, as: UTF8.self)
        }

        /// Returns the HELLO command that opens a connection.
        func helloCommand(on loop: any EventLoop) -> EventLoopFuture<[String]> {
            let user = user
            switch source {
            case .text(let password):
                return loop.makeSucceededFuture(["HELLO", "3", "AUTH", user, password])
            case .file(let path):
                return NIOThreadPool.singleton.runIfActive(eventLoop: loop) {
                    let password = try PasswordFile(path: path).password()
                    return ["HELLO", "3", "AUTH", user, password]
                }
            }
        }
    }
}

/// A file with a password in its first line.
private struct PasswordFile {
    let path: String

    /// Returns the first line, decoded as the `holdfast` command decodes it.
    func password() throws -> String {
        let bytes = try contents()
        do {
            let text = try UserText.string(bytes)
            return String(decoding: text.utf8.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        } catch {
            throw failure("\(error)")
        }
    }

    private func contents() throws -> [UInt8] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw systemFailure(errno) }
        defer { close(file) }
        var bytes: [UInt8] = []
        let bytesMax = Limits.passwordFileBytesMax
        var chunk = [UInt8](repeating: 0, count: bytesMax)
        while bytes.count <= bytesMax {
            let count = read(file, &chunk, bytesMax)
            guard count >= 0 else { throw systemFailure(errno) }
            guard count > 0 else { return bytes }
            bytes += chunk[..<count]
        }
        throw failure("it is longer than \(bytesMax) bytes. Store only the password in it")
    }

    private func systemFailure(_ code: Int32) -> PasswordFileError {
        failure("\(String(cString: strerror(code))). Check its path and permissions")
    }

    private func failure(_ reason: String) -> PasswordFileError {
        PasswordFileError(description: "the password file \(path) cannot be read: \(reason)")
    }
}

struct PasswordFileError: Error, CustomStringConvertible {
    let description: String
}
