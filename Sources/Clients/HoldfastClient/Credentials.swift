// The user and password that the client sends on each connection.

import NIOCore
import NIOPosix
import TextFiles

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
            String(text.unicodeScalars.trimmingPrefix(["\u{feff}"])).trimmedLines[0]
        }

        func helloCommand(on loop: any EventLoop) -> EventLoopFuture<[String]> {
            let user = user
            switch source {
            case .text(let password):
                return loop.makeSucceededFuture(["HELLO", "3", "AUTH", user, password])
            case .file(let path):
                return NIOThreadPool.singleton.runIfActive(eventLoop: loop) {
                    do throws(FileText.ReadError) {
                        return ["HELLO", "3", "AUTH", user, try FileText.password(path)]
                    } catch {
                        throw PasswordFileError(
                            description: "the password file \(path) cannot be read: \(error.reason)"
                        )
                    }
                }
            }
        }
    }
}

struct PasswordFileError: Error, CustomStringConvertible {
    let description: String
}
