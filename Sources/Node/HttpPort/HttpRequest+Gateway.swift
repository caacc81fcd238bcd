// Reads what a reverse proxy sends with a session check: the client's cookies, token and address,
// and the page's requirements in the query.

import Bytes
import ClusterConfig
import HoldfastWire

extension HttpRequest {
    /// Returns the values of the cookies with this name, except empty ones, which a logout leaves.
    func cookies(named name: String) -> [ArraySlice<UInt8>] {
        headers["Cookie"].flatMap { $0.split(separator: UInt8(ascii: ";")) }.compactMap { cookie in
            guard let (key, text) = cookie.cut(at: "="), key.trimmed.elementsEqual(name.utf8)
            else { return nil }
            let value = text.trimmed.unquoted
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
            guard let (scheme, token) = field.cut(at: " ") else { return nil }
            if scheme.equals(ignoringCase: "Bearer") { return token.trimmed }
            // A library with a DPoP key may use that scheme, although the id is a bearer token.
            let isID =
                scheme.equals(ignoringCase: "DPoP") && SessionID(parsing: token.trimmed) != nil
            return isID ? token.trimmed : nil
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

    /// Returns the options IP, AGENT and PLACE, which a policy may use.
    func clientOptions(behind gateway: Gateway) -> [[UInt8]] {
        var options = browserAddress(behind: gateway).map { [Array("IP".utf8), Array($0)] } ?? []
        if let agent = headers["User-Agent"].first, !agent.isEmpty {
            options += [Array("AGENT".utf8), Array(agent)]
        }
        // If a proxy appends its header instead of replacing the browser's, its own is the last.
        if let label = gateway.placeHeader.flatMap(headers.last), !label.isEmpty {
            options += [Array("PLACE".utf8), Array(label)]
        }
        return options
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
        (proxyParameters("aal") + proxyParameters("acr"))
            .map { $0.number().map(UInt64.init) ?? .max }.max() ?? 0
    }

    /// Whether the level is named `acr`, which asks for the refusal of RFC 9470.
    var wantsStepUpChallenge: Bool { !proxyParameters("acr").isEmpty }

    /// `false` for `touch=0`, by which a proxy marks polling.
    var isUse: Bool { proxyParameters("touch").first?.number() != 0 }

    /// The milliseconds that the proxy lets the check take, such as 2,000 for `wait=2000`.
    var wait: Int? {
        proxyParameters("wait").first?.number().map {
            min(max($0, Gateway.waits.lowerBound), Gateway.waits.upperBound)
        }
    }

    var isFromEnvoy: Bool { path.utf8.starts(with: "/auth/envoy".utf8) }

    private func proxyParameters(_ name: StaticString) -> [ArraySlice<UInt8>] {
        // Envoy sends the page's own query, which must not steer the check.
        query.isEmpty || isFromEnvoy ? [] : parameters(name)
    }
}

extension Gateway {
    func trusts(_ address: ArraySlice<UInt8>) -> Bool {
        guard let address = NetworkAddress(address) else { return false }
        return trustedProxies.contains { $0.contains(address) }
    }
}
