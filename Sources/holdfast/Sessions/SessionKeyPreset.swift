// The default prefixes of middlewares, for `holdfast session-keys --preset`.

import ArgumentParser

struct SessionKeyPreset: ExpressibleByArgument {
    let prefix: String
    var lockSuffix: String?
    /// What the rule needs of the application.
    var note: String?

    private static let all: KeyValuePairs<String, SessionKeyPreset> = [
        "connect-redis": .init(prefix: "sess:"),
        "django": .init(prefix: ":1:django.contrib.sessions.cache"),
        "flask-session": .init(prefix: "session:"),
        "oauth2-proxy": .init(prefix: "_oauth2_proxy-", lockSuffix: ".lock"),
        "phpredis": .init(
            prefix: "PHPREDIS_SESSION:",
            lockSuffix: "_LOCK",
            note: "set session.use_strict_mode=1, or a browser cannot log in again after a logout"
        ),
        "spring-session": .init(prefix: "spring:session:sessions:"),
        "symfony": .init(prefix: "sf_s"),
    ]

    static var allValueStrings: [String] { all.map(\.key) }
}

extension SessionKeyPreset {
    /// Returns the middleware whose session a key seems to be, and the prefix for its rule.
    static func recognize(_ key: ArraySlice<UInt8>) -> (preset: String, prefix: String)? {
        // Django puts a site's KEY_PREFIX before the first colon.
        let site = key.prefix { $0 != UInt8(ascii: ":") }
        for (name, preset) in all {
            let start = preset.prefix.utf8.first == UInt8(ascii: ":") ? site : []
            guard key.dropFirst(start.count).starts(with: preset.prefix.utf8) else { continue }
            return (name, String(decoding: start, as: UTF8.self) + preset.prefix)
        }
        return nil
    }

    init?(argument: String) {
        guard let found = Self.all.first(where: { $0.key == argument.lowercased() }) else {
            return nil
        }
        self = found.value
    }
}
