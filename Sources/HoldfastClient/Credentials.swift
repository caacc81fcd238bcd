// The user and password that the client sends on each connection.

import FoundationEssentials
import NIOCore
import NIOPosix

extension HoldfastClient {
    /// A user of the cluster, with the password.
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

        /// Creates credentials with a password in a file, such as a mounted secret. The password is
        /// the file's first line. Each connection reads it again, so it may change while the
        /// program runs.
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
                    let text = try String(contentsOfFile: path, encoding: .utf8)
                    let password = String(text.prefix { !$0.isNewline })
                    return ["HELLO", "3", "AUTH", user, password]
                }
            }
        }
    }
}
