// The socket on which systemd would receive the notifications of a service.

import Foundation
import Glibc

package final class NotifySocket {
    /// The value for `NOTIFY_SOCKET`.
    package let name: String
    private let handle = socket(AF_UNIX, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)

    package init(isAbstract: Bool) {
        name = (isAbstract ? "@" : "/tmp/") + "holdfast-notify-\(UUID().uuidString)"
        let path = isAbstract ? [0] + name.utf8.dropFirst() : Array(name.utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(handle, $0, socklen_t(2 + path.count))
            }
        }
        precondition(result == 0, "cannot bind \(name)")
    }

    deinit {
        close(handle)
        if name.hasPrefix("/") { unlink(name) }
    }

    /// Returns the messages that have arrived since the last call.
    package func take() -> [String] {
        var messages: [String] = []
        var bytes = [UInt8](repeating: 0, count: 4_096)
        while case let count = recv(handle, &bytes, 4_096, CInt(MSG_DONTWAIT)), count > 0 {
            messages.append(String(decoding: bytes[..<count], as: UTF8.self))
        }
        return messages
    }
}
