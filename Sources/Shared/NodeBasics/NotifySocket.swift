// Writes to the socket that systemd names in `NOTIFY_SOCKET` (sd_notify(3)).

import Glibc

/// Reports the end of the start, if systemd waits for that.
package func notifySystemdOfStart() {
    guard let socket = getenv("NOTIFY_SOCKET") else { return }
    _ = notifySystemd(["READY=1"], at: String(cString: socket))
}

/// Sends one datagram. Returns 0 or the error code.
package func notifySystemd(_ lines: [String], at name: String) -> CInt {
    let message = Array(lines.joined(separator: "\n").utf8)
    var path = Array(name.utf8)
    switch path.first {
    case UInt8(ascii: "@"): path[0] = 0
    case UInt8(ascii: "/"): path.append(0)
    default: return EAFNOSUPPORT
    }
    var address = sockaddr_un()
    guard path.count <= MemoryLayout.size(ofValue: address.sun_path) else {
        return ENAMETOOLONG
    }
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
    // The length delimits an abstract name.
    let length = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
    let handle = socket(AF_UNIX, CInt(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard handle >= 0 else { return errno }
    defer { close(handle) }
    // systemd's queue may be full for a moment, and a lost `READY` fails the start.
    var timeout = timeval(tv_sec: 2, tv_usec: 0)
    setsockopt(handle, SOL_SOCKET, SO_SNDTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    return withUnsafePointer(to: &address) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
            // With a timeout, a signal interrupts the call.
            while sendto(handle, message, message.count, 0, address, length) < 0 {
                guard errno == EINTR else { return errno }
            }
            return 0
        }
    }
}
