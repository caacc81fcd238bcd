// The prefixes of the middlewares in docs/guides/middlewares.md, for `--preset` and for the doctor.

import ArgumentParser

package struct SessionKeyPreset: Sendable {
    /// The first is the usual one.
    let names: [String]
    let prefix: String
    var lockSuffix: String?
    /// The end of the prefix, if a site can put its own name or version before that.
    var marker: String?
    var rememberSeconds: Int?
    /// What the rule needs of the application.
    var note: String?

    private static let all: [SessionKeyPreset] = [
        .init(names: ["cherrypy"], prefix: "cherrypy:"),
        .init(names: ["connect-redis", "express-session"], prefix: "sess:"),
        .init(
            names: ["django", "django-redis"],
            prefix: ":1:django.contrib.sessions.cache",
            marker: ":django.contrib.sessions.cache"
        ),
        .init(names: ["flask-session"], prefix: "session:"),
        // It reuses an ended id, whose browser cannot log in while the mark lasts.
        .init(names: ["gitea"], prefix: "gitea:", rememberSeconds: 300),
        .init(names: ["laravel"], prefix: "laravel:"),
        .init(
            names: ["mediawiki"],
            prefix: "wiki:MWSession:",
            marker: ":MWSession:",
            note: "check that the prefix begins with the wiki's $wgDBname"
        ),
        .init(names: ["oauth2-proxy"], prefix: "_oauth2_proxy-", lockSuffix: ".lock"),
        .init(names: ["phpredis"], prefix: "PHPREDIS_SESSION:", lockSuffix: "_LOCK"),
        .init(names: ["pyramid"], prefix: "pyramid:"),
        .init(names: ["rails", "redis-rack"], prefix: "2::", marker: ":2::"),
        .init(names: ["spring-session"], prefix: "spring:session:sessions:"),
        .init(names: ["symfony"], prefix: "sf_s"),
    ]

    /// Returns the middleware whose session a key seems to be, and the prefix for its rule.
    static func recognize(_ key: ArraySlice<UInt8>) -> (preset: Self, prefix: String)? {
        for preset in all {
            if key.starts(with: preset.prefix.utf8) { return (preset, preset.prefix) }
            guard let marker = preset.marker?.utf8 else { continue }
            // Only words may come before it: the prefix is printed.
            var start = key.startIndex
            while let end = KeyGroup.endOfWord(in: key, from: start) {
                if key[(end - 1)...].starts(with: marker) {
                    return (
                        preset, String(decoding: key[..<(end - 1 + marker.count)], as: UTF8.self)
                    )
                }
                start = end
            }
        }
        return nil
    }
}

extension SessionKeyPreset: ExpressibleByArgument {
    package static var allValueStrings: [String] { all.flatMap(\.names) }

    package init?(argument: String) {
        guard let found = Self.all.first(where: { $0.names.contains(argument.lowercased()) }) else {
            return nil
        }
        self = found
    }
}
