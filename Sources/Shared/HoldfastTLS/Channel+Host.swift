// Decides whether a connection crosses a network, and so needs TLS or a login.

package import NIOCore

extension Channel {
    /// Whether both ends are on one machine.
    package var isWithinHost: Bool {
        guard let remote = remoteAddress?.ipAddress else { return false }
        // A dual-stack socket shows IPv4 addresses with this prefix.
        return remote == localAddress?.ipAddress || remote == "::1"
            || remote.trimmingPrefix("::ffff:").hasPrefix("127.")
    }
}

extension TLSProblem {
    package static let passwordInClear = TLSProblem(
        "without TLS, passwords would cross the network unencrypted. Set up TLS (--ca; in Swift, "
            + "'tls'), or accept that (--insecure; in Swift, 'allowsUnencryptedPassword')"
    )
}
