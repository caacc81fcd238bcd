// The user and password that the client sends on each connection.

import Bytes
import FoundationEssentials
import NIOCore
import NIOPosix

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
        /// UTF-16 with a byte order mark. The client reads the file for each new connection, so you
        /// can change the password while the program runs.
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

        /// Returns the HELLO command that opens a connection.
        func helloCommand(on loop: any EventLoop) -> EventLoopFuture<[String]> {
            let user = user
            switch source {
            case .text(let password):
                return loop.makeSucceededFuture(["HELLO", "3", "AUTH", user, password])
            case .file(let path):
                return NIOThreadPool.singleton.runIfActive(eventLoop: loop) {
                    let password = try Self.readPassword(path)
                    return ["HELLO", "3", "AUTH", user, password]
                }
            }
        }

        /// Returns the first line of a file, decoded as the `holdfast` command decodes it.
        private static func readPassword(_ path: String) throws -> String {
            do {
                let data = try Data(contentsOf: URL(fileURLWithPath: path))
                let text = try UserText.string([UInt8](data))
                return String(text.prefix { !$0.isNewline })
            } catch {
                throw PasswordFileError(
                    description: "the password file \(path) cannot be read: \(error)"
                )
            }
        }
    }
}

private struct PasswordFileError: Error, CustomStringConvertible {
    let description: String
}
