// Tests which side gets a request.

import HoldfastWire
import Keyspace
import Testing

@testable import ProxyCore

@Suite("The routes of a proxy with an old Redis")
struct RouterTests {
    private static let id = "0123456789abcdefghijklmnopqrstuv"
    private let router = Router(SessionNames(prefixes: ["login:"]))

    /// `ID` stands for an id of 32 characters.
    private func route(_ line: String) -> Route {
        let words = line.replacing("ID", with: Self.id).split(separator: " ")
        return router.route(of: RequestFrame(arguments: words.map { Array($0.utf8) }))
    }

    @Test(
        "the names of frameworks, their locks and the operator's prefixes are sessions",
        arguments: [
            "sess:ID", "shop:sess:ID", "session:ID01234567890",
            ":1:django.contrib.sessions.cacheID", "sf_sID",
            "PHPREDIS_SESSION:ID", "PHPREDIS_SESSION:ID_LOCK", "_oauth2_proxy-ID.lock", "2::IDID",
            "spring:session:sessions:ID-abc", "wiki:MWSession:ID", "login:1",
        ]
    )
    func sessions(key: String) { #expect(route("get \(key)") == .sessions(key: 1)) }

    @Test(
        "names that only resemble them are not",
        arguments: [
            "session:count", "chat:session:ID", ":1:django.contrib.sessions.cached_dbID",
            "spring:session:sessions:expires:ID-abc", "rq:job:ID", "xlogin:1", "_LOCK",
        ]
    )
    func others(key: String) { #expect(route("GET \(key)") == .others(key: 1)) }

    @Test("only keys decide, not values, members or channels")
    func positions() {
        #expect(route("SET user:1 sess:ID") == .others(key: 1))
        #expect(route("MSET sess:ID a login:1 b") == .sessions(key: 3))
        #expect(route("zadd online 1 sess:ID") == .others(key: 1))
        #expect(route("PUBLISH sess:ID sess:ID") == .others(key: 0))
        #expect(route("EVAL text 1 lock sess:ID") == .others(key: 3))
        #expect(route("EVALSHA sum 1 sess:ID value") == .sessions(key: 3))
        #expect(route("FLUSHDB") == .others(key: 0) && route("BRPOP jobs 0") == .others(key: 0))
    }

    @Test("a session in an unknown place never reaches its outdated copy")
    func unknown() {
        #expect(route("OBJECT ENCODING sess:ID") == .sessions(key: 2))
        #expect(route("MEMORY USAGE sess:ID") == .sessions(key: 2))
        #expect(route("EVAL text 0 sess:ID") == .sessions(key: 3))
        #expect(route("JSON.DEL sess:ID") == .sessions(key: 1))
    }

    @Test("a listing reaches Holdfast only if it asks for sessions")
    func listings() {
        for pattern in ["sess:*", ":1:django.contrib.sessions.*", "*SESSION*", "2::*", "login:a?"] {
            #expect(route("KEYS \(pattern)") == .search, "\(pattern)")
            #expect(route("SCAN 0 COUNT 10 match \(pattern)") == .search, "\(pattern)")
        }
        for line in ["KEYS *", "KEYS assess*", "SCAN 0", "SCAN 0 MATCH sess:* MATCH *", "KEYS"] {
            #expect(route(line) == .listing(isSearch: false), "\(line)")
        }
    }

    @Test(
        "a mixed request gets an error with both prefixes, and no id",
        arguments: [
            "DEL cache:ID sess:ID", "MGET sess:ID cache:a", "RENAME sess:ID cache:ID.lock",
            "EVAL text 2 sess:ID cache:ID",
        ]
    )
    func mixed(line: String) {
        #expect(route(line) == .refused(Router.mixed("sess:", "cache:")))
    }

    @Test("a key of the old Redis gets no owner")
    func attach() {
        #expect(route("SESSION ATTACH sess:ID alice") == .sessions(key: 0))
        guard case .refused(let error) = route("SESSION ATTACH laravel:ID alice") else {
            Issue.record("a logout everywhere would miss the key")
            return
        }
        #expect(error.text.contains("'laravel:'") && error.text.contains("--sessions"))
    }

    @Test("no request of any length has a route that names an argument which it lacks")
    func shortRequests() {
        let names = "EVAL FCALL SCAN KEYS MSET COPY SESSION CLIENT SCRIPT ZADD X WATCH"
        let words = ["sess:ID", "9223372036854775807", "-1", "2", "MATCH", "ATTACH", "REPLY"]
        var lines = names.split(separator: " ").map(String.init)
        for count in 1...4 {
            for line in lines {
                let request = route(line)
                guard case .sessions(let key) = request else { continue }
                #expect(key < count, "\(line)")
            }
            lines = lines.flatMap { line in words.map { "\(line) \($0)" } }
        }
    }
}
