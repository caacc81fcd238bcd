// Ends a connection so that nothing more of it can arrive.

import Glibc
package import NIOCore
import NIOSSL

extension Channel {
    /// Closes at once, and discards the bytes that the kernel has not delivered. After a normal
    /// close it would send them again when a partition heals. Call this on the channel's loop.
    package func reset() {
        _ = (self as? any SocketOptionProvider)?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
        closeBelowTLS()
    }

    /// Closes without waiting for the peer's part of a TLS shutdown.
    package func closeBelowTLS() {
        guard let tls = try? pipeline.syncOperations.context(handlerType: NIOSSLHandler.self)
        else { return close(promise: nil) }
        tls.close(promise: nil)
    }
}
