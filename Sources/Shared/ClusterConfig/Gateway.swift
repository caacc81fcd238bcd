// Settings for reverse proxies that check sessions: the section `gateway` of the configuration.

package import Bytes

package struct Gateway: Hashable, Sendable {
    /// The name of the cookie with the session's id.
    package var cookie = "__Host-session"
    /// Proxies that need not log in and whose `X-Forwarded-For` is trusted.
    package var trustedProxies: [NetworkRange] = []
    /// Whether browsers get new ids by `Set-Cookie`; requires that the proxy forwards this header.
    package var rotates = false
    /// The header with the label of the client's place, in lowercase.
    package var placeHeader: String?
    /// The URL before `/auth/...`, as apps and browsers see it. The next two settings need it.
    package var publicURL: PublicURL?
    /// Whether the node serves `/auth/token` and `/auth/revoke`.
    package var servesOAuth = false
    /// Whether a reply has `issued_at` only if its request has. Some libraries misread that member.
    package var isOAuthStandard = false
    /// Whether the node serves `/auth/bind` and `/auth/refresh`.
    package var bindsCookies = false
    /// The longest time from an introspection to its `exp`, in milliseconds.
    package var introspectionCache = 5_000

    /// The milliseconds that a check may take, unless the proxy names another time.
    package var wait = 2_000
    /// The same for Envoy, which cannot name a time, and by default gives up after 200 ms.
    package var envoyWait = 140
    var configuredAttributes: String?

    /// The allowed values of `wait`. The HTTP port closes a connection after 15 seconds.
    package static let waits = 10...10_000

    package init() {}

    /// The attributes of a cookie with a new id. A browser replaces the application's cookie only
    /// if Domain and Path are the same; otherwise it keeps and sends both.
    package var cookieAttributes: String {
        configuredAttributes ?? "Path=/; Secure; HttpOnly; SameSite=Lax"
    }

    /// Returns the attributes for one session. A cookie that outlasts the browser must also outlast
    /// its session: no later reply may come in time to renew it.
    package func cookieAttributes(isRemembered: Bool, secondsLeft: Int) -> String {
        func age(_ part: Substring) -> Int? {
            let text = part.lowercased().filter { $0 != " " }
            return text.hasPrefix("max-age=") ? Int(text.dropFirst("max-age=".count)) : nil
        }
        let parts = cookieAttributes.split(separator: ";")
        let configured = parts.compactMap(age).last
        guard isRemembered || configured != nil else { return cookieAttributes }
        return parts.filter { age($0) == nil }.joined(separator: ";")
            + "; Max-Age=\(max(configured ?? 1, secondsLeft))"
    }

    /// Whether new ids are sent with attributes that may differ from the application's.
    package var mayDuplicateCookie: Bool {
        (rotates || bindsCookies) && configuredAttributes == nil && !isForOneHost
    }

    /// Whether scripts or the network can read the new ids that the node sets.
    package var exposesCookie: Bool {
        (rotates || bindsCookies) && !(has("secure") && has("httponly"))
    }

    private var attributes: [ArraySlice<UInt8>] {
        cookieAttributes.lowercased().utf8.filter { $0 != UInt8(ascii: " ") }
            .split(separator: UInt8(ascii: ";"))
    }

    private func has(_ text: String) -> Bool { attributes.contains { $0.elementsEqual(text.utf8) } }

    /// Whether browsers accept the cookie only without a Domain, and with Path=/.
    private var isForOneHost: Bool { cookie.lowercased().utf8.starts(with: "__host-".utf8) }

    /// Why browsers would drop or misplace a cookie with `cookieAttributes`; `nil` if not.
    var attributesProblem: String? {
        guard cookieAttributes.utf8.allSatisfy({ 0x20...0x7e ~= $0 }) else {
            return "must be one line of ASCII, such as 'Domain=example.com; Path=/; Secure'"
        }
        func begins(_ text: String) -> Bool { attributes.contains { $0.starts(with: text.utf8) } }
        guard begins("path=/") else {
            return "must include the Path of the application's cookie, such as 'Path=/'"
        }
        if isForOneHost, begins("domain=") || !has("path=/") {
            return "must have 'Path=/' and no Domain, because the cookie is named \(cookie)"
        }
        if bindsCookies, has("partitioned") {
            return "must not have 'Partitioned' with gateway.bound-cookies: browsers refuse that"
        }
        let needsSecure = isForOneHost || cookie.lowercased().utf8.starts(with: "__secure-".utf8)
        guard has("secure") || !(needsSecure || has("samesite=none")) else {
            return "must include 'Secure'; otherwise browsers drop this cookie"
        }
        return nil
    }
}

extension Gateway {
    mutating func readPublicRoutes(_ section: inout YAMLMapping) throws(ConfigurationError) {
        let oauth = try section.choice("oauth", of: ["standard", "on", "off"]) ?? "off"
        servesOAuth = oauth != "off"
        isOAuthStandard = oauth == "standard"
        bindsCookies = try section.flag("bound-cookies") ?? false
        let example = "such as https://app.example.com"
        guard let text = try section.text("public-url") else {
            guard servesOAuth || bindsCookies else { return }
            throw section.error(
                servesOAuth ? "oauth" : "bound-cookies",
                "needs gateway.public-url: the proxy's address for clients, \(example)"
            )
        }
        publicURL = PublicURL(text)
        guard publicURL != nil else {
            throw section.error("public-url", "must be a URL in ASCII without a query, \(example)")
        }
    }
}
