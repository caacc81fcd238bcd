// Parses host names and addresses in a configuration. Common ways to write them are accepted;
// others are rejected with the reason.

package import FoundationEssentials
import Glibc

package enum HostName {
    /// Returns the host in `text`. An IPv6 address may be in brackets, as it is before a port.
    package static func parse(_ text: String) throws(InvalidValue) -> String {
        if text.hasPrefix("["), text.hasSuffix("]") {
            let inner = String(text.dropFirst().dropLast())
            if isIPv6(inner) { return inner }
        }
        guard !isIPv6(text) else { return text }
        guard !text.utf8.contains(UInt8(ascii: "/")) else {
            throw InvalidValue("must be only a name or an address, not '\(text)'")
        }
        guard !text.utf8.contains(UInt8(ascii: ":")) else {
            throw InvalidValue(
                "must not include a port, unlike '\(text)': the ports have their own settings"
            )
        }
        return text
    }

    /// Returns the address or name in `text`, as a certificate contains it. A name may begin with
    /// `*.`.
    package static func parseForCertificate(_ text: String) throws(InvalidValue) -> String {
        let host = try parse(text)
        let isVisible = host.utf8.allSatisfy { (0x21...0x7e).contains($0) }
        if isVisible, isAddress(host), !isWildcard(host) { return host }
        let name = (host.hasSuffix(".") ? String(host.dropLast()) : host).lowercased()
        var labels = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        if labels.count > 2, labels[0].elementsEqual("*".utf8) { labels.removeFirst() }
        let digits = "0123456789".utf8
        let allowed = Set("abcdefghijklmnopqrstuvwxyz-_".utf8).union(digits)
        guard isVisible, name.utf8.count <= 253,
            labels.allSatisfy({ (1...63).contains($0.count) && $0.allSatisfy(allowed.contains) }),
            // A name that ends in a number is a mistyped address.
            labels.last?.allSatisfy({ digits.contains($0) }) == false
        else {
            throw InvalidValue(
                "must be host names in ASCII or addresses, such as lb.example.com, "
                    + "*.example.com or 10.0.0.5, not '\(text)'"
            )
        }
        guard !name.hasSuffix(Transport.internalSuffix) else {
            throw InvalidValue(
                "must not include '\(text)': nodes identify each other by names that end "
                    + "in '\(Transport.internalSuffix)'"
            )
        }
        return name
    }

    package static func isAddress(_ host: String) -> Bool { bytes(of: host) != nil }

    /// Returns whether the host means all addresses of a machine, so that no client can connect to
    /// it.
    package static func isWildcard(_ host: String) -> Bool {
        bytes(of: host)?.allSatisfy { $0 == 0 } == true
    }

    /// Returns whether the host is a loopback name or address, which other machines cannot reach.
    package static func isLoopback(_ host: String) -> Bool {
        guard let bytes = bytes(of: host) else { return host.lowercased() == "localhost" }
        // 127.0.0.0/8 or ::1.
        if bytes.count == 4 { return bytes[0] == 127 }
        return bytes.dropLast().allSatisfy { $0 == 0 } && bytes[15] == 1
    }

    private static func isIPv6(_ host: String) -> Bool { bytes(of: host)?.count == 16 }

    /// Returns the 4 or 16 bytes of an address; `nil` for a name.
    package static func bytes(of host: String) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, host, &bytes) == 1 { return Array(bytes[..<4]) }
        // A link-local address may include its interface: fe80::1%eth0.
        let address = String(host.prefix { $0 != "%" })
        return inet_pton(AF_INET6, address, &bytes) == 1 ? bytes : nil
    }
}

extension URLComponents {
    /// Returns the host without brackets, and the port; `nil` if either is invalid.
    package func endpoint(defaultPort: Int) -> (host: String, port: Int)? {
        guard let host = try? host.map(HostName.parse), !host.isEmpty,
            host.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7f }),
            let port = rangeOfPort == nil ? defaultPort : port, 1...65_535 ~= port
        else { return nil }
        return (host, port)
    }
}
