// Looks up the addresses of a host with the system's resolver, as configured: /etc/hosts, DNS or
// other sources.

package import NIOCore

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

package struct HostLookup: Sendable {
    package struct Failure: Error, CustomStringConvertible {
        package var description: String

        package init(description: String) { self.description = description }
    }

    /// Returns all addresses of the host with this port, without duplicates. Blocks until the
    /// resolver answers.
    package var addresses:
        @Sendable (_ host: String, _ port: Int) throws(Failure) -> [SocketAddress]
    /// Interval between lookups of a name that does not resolve to this machine yet.
    package var pause = Duration.seconds(1)

    package static let system = HostLookup { host, port throws(Failure) in
        var hints = addrinfo()
        #if canImport(Glibc)
        hints.ai_socktype = CInt(SOCK_STREAM.rawValue)
        #else
        hints.ai_socktype = SOCK_STREAM
        #endif
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, String(port), &hints, &list)
        guard code == 0 else { throw Failure(description: String(cString: gai_strerror(code))) }
        defer { freeaddrinfo(list) }
        var addresses: [SocketAddress] = []
        var next = list
        while let info = next?.pointee {
            next = info.ai_next
            // `ai_family` determines the type that `ai_addr` points to.
            guard let pointer = UnsafeRawPointer(info.ai_addr),
                let address = address(at: pointer, info.ai_family), !addresses.contains(address)
            else { continue }
            addresses.append(address)
        }
        return addresses
    }

    private static func address(at pointer: UnsafeRawPointer, _ family: CInt) -> SocketAddress? {
        switch family {
        case AF_INET: SocketAddress(pointer.loadUnaligned(as: sockaddr_in.self))
        case AF_INET6: SocketAddress(pointer.loadUnaligned(as: sockaddr_in6.self))
        default: nil
        }
    }
}
