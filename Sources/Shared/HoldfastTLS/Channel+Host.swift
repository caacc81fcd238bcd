// Decides whether a connection crosses a network, and so needs TLS or a login.

package import NIOCore

extension Channel {
    /// Whether both ends are on one machine.
    package var isWithinHost: Bool {
        guard let remote = remoteAddress?.ipAddress?.utf8 else { return false }
        // A dual-stack socket shows IPv4 addresses with the prefix `::ffff:`.
        return [localAddress?.ipAddress ?? "", "::1"].contains { remote.elementsEqual($0.utf8) }
            || ["127.", "::ffff:127."].contains { remote.starts(with: $0.utf8) }
    }
}

extension TLSProblem {
    package static let passwordInClear = TLSProblem(
        "without TLS, passwords would cross the network unencrypted. Set up TLS (--ca; in Swift, "
            + "'tls'), or accept that (--insecure; in Swift, 'allowsUnencryptedPassword')"
    )
}
