// Reads what a reverse proxy sends with a session check: the client's cookies, token and address,
// and the page's requirements in the query.

import Bytes
import ClusterConfig

extension HttpRequest {
    /// Returns the values of the cookies with this name, except empty ones, which a logout leaves.
    func cookies(named name: String) -> [ArraySlice<UInt8>] {
        headers["Cookie"].flatMap { $0.split(separator: UInt8(ascii: ";")) }.compactMap { cookie in
            guard let (key, text) = cookie.cut(at: "="), key.trimmed.elementsEqual(name.utf8)
            else { return nil }
            var value = text.trimmed
            let quote = UInt8(ascii: "\"")
            if value.count > 1, value.first == quote, value.last == quote {
                value = value.dropFirst().dropLast()
            }
            return value.isEmpty ? nil : value
        }
    }

    /// The bearer tokens. A proxy that logs in needs `Authorization` for itself, and passes the
    /// client's as `X-Forwarded-Authorization`.
    var bearerTokens: [ArraySlice<UInt8>] {
        var fields = headers["Authorization"]
        if fields.first?.cut(at: " ")?.before.equals(ignoringCase: "Basic") == true {
            fields = headers["X-Forwarded-Authorization"]
        }
        return fields.compactMap { field in
            guard let (scheme, token) = field.cut(at: " "), scheme.equals(ignoringCase: "Bearer")
            else { return nil }
            return token.trimmed
        }
    }

    /// Returns the browser's address: the rightmost entry of `X-Forwarded-For` that is not a
    /// trusted proxy, because a browser can forge the entries to its left. If all are trusted, the
    /// browser is in the proxies' network, and is the leftmost. `nil` if that entry is no address.
    func browserAddress(behind gateway: Gateway) -> ArraySlice<UInt8>? {
        let hops = headers.elements(of: "X-Forwarded-For").map(Self.host)
        guard let address = hops.last(where: { !gateway.trusts($0) }) ?? hops.first,
            NetworkAddress(address) != nil
        else { return nil }
        return address
    }

    /// Returns the host in `host`, `host:port`, `[address]:port` or an IPv6 address.
    static func host(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        if text.first == UInt8(ascii: "["), let (address, _) = text.dropFirst().cut(at: "]") {
            return address
        }
        guard let (host, port) = text.cut(at: ":"), !port.contains(UInt8(ascii: ":")) else {
            return text
        }
        return host
    }

    /// The authentication level that the page requires, such as 2 for `aal=2` in the query.
    var requiredLevel: UInt64 {
        // An invalid or empty number, as from a proxy's unset variable, requires a level that no
        // session has.
        proxyParameters("aal").map { $0.number().map(UInt64.init) ?? .max }.max() ?? 0
    }

    /// The milliseconds that the proxy lets the check take, such as 2,000 for `wait=2000`.
    var wait: Int? {
        proxyParameters("wait").first?.number().map {
            min(max($0, Gateway.waits.lowerBound), Gateway.waits.upperBound)
        }
    }

    private func proxyParameters(_ name: StaticString) -> [ArraySlice<UInt8>] {
        // Envoy sends the page's own query, which must not steer the check.
        query.isEmpty || path.utf8.starts(with: "/auth/envoy".utf8) ? [] : parameters(name)
    }
}

extension Gateway {
    func trusts(_ address: ArraySlice<UInt8>) -> Bool {
        guard let address = NetworkAddress(address) else { return false }
        return trustedProxies.contains { $0.contains(address) }
    }
}
