// What the gateway reads from a proxy's request, and what it writes into headers.

import Bytes
import ClusterConfig
import HoldfastWire
import Testing

@testable import HoldfastServer
@testable import HttpPort

@Suite("The gateway for reverse proxies")
struct GatewayTests {
    @Test("finds the cookie among others, by their bytes")
    func cookies() throws {
        func values(_ header: String) throws -> [String] {
            try HttpRequest.get("/", "Cookie: " + header).cookies(named: "s")
                .map { String(decoding: $0, as: UTF8.self) }
        }
        #expect(try values("a=1; s=x.y; b=2") == ["x.y"])
        #expect(try values("s=\"x.y\";s=z") == ["x.y", "z"])
        #expect(try values(" s = x=y ") == ["x=y"])
        #expect(try values("a=1\r\ncookie: s=x") == ["x"])
        for none in ["S=1; as=2; s", "", ";;=;", "s=", "a=1\u{37e}s=planted", "\u{a0}s=planted"] {
            #expect(try values(none) == [])
        }
        // These letters form one `Character` with the semicolon or the space after them.
        #expect(try values("a=\u{600}; s=x") == ["x"] && values("a=\u{d4e}; s=x") == ["x"])
    }

    @Test("finds a bearer token, in another header if the proxy logs in")
    func bearerTokens() throws {
        func tokens(_ headers: String...) throws -> [String] {
            try HttpRequest.get("/", headers.joined(separator: "\r\n")).bearerTokens.map {
                String(decoding: $0, as: UTF8.self)
            }
        }
        let forwarded = "X-Forwarded-Authorization: Bearer b"
        #expect(try tokens("authorization: bEaReR  a", forwarded) == ["a"])
        #expect(try tokens("Authorization: Basic eDp5", forwarded) == ["b"])
        #expect(try tokens(forwarded) == [] && tokens("Authorization: Bearer") == [])
    }

    @Test("the highest level in the query counts, and an empty or invalid one admits no login")
    func levels() throws {
        func level(_ query: String) throws -> UInt64 {
            try HttpRequest.get("/auth/nginx?" + query).requiredLevel
        }
        #expect(try ["", "x=1", "x=1&aal=2", "aal=0&AAL=2"].map(level) == [0, 0, 2, 2])
        for query in ["aal=", "aal", "aal=&x=1", "aal=two", "aal=-1"] {
            #expect(try level(query) == UInt64.max)
        }
        let page = try HttpRequest.get("/auth/envoy/page?aal=2&wait=9")
        #expect(page.requiredLevel == 0 && page.wait == nil)
    }

    @Test("the proxy chooses how long a check may wait, within limits")
    func waits() throws {
        let waits = try ["2000", "0", "99999", "2s"].map {
            try HttpRequest.get("/?wait=" + $0).wait
        }
        #expect(waits == [2_000, 10, 10_000, nil])
    }

    @Test("text of users becomes one visible word")
    func encoded() {
        let pairs: [(String?, String)] = [
            (nil, "-"), ("", "-"), ("-", "%2D"), ("ann@example.org", "ann@example.org"),
            ("a b\r\nX: y", "a%20b%0D%0AX:%20y"), ("é%", "%C3%A9%25"),
        ]
        for (text, expected) in pairs {
            #expect(GatewayCheck.encoded(text.map { .bulk(ArraySlice($0.utf8)) }) == expected)
        }
        #expect(GatewayCheck.encoded(.bulk([0xff, 0x61])) == "%FFa")
    }

    @Test("finds the browser's address: the last one before the trusted proxies")
    func addresses() throws {
        var gateway = Gateway()
        func address(_ list: String) throws -> String? {
            try HttpRequest.get("/", "X-Forwarded-For: " + list).browserAddress(behind: gateway)
                .map { String(decoding: $0, as: UTF8.self) }
        }
        let twoFields = "6.6.6.6\r\nX-Forwarded-For: 9.9.9.9, 10.0.0.2"
        #expect(try address(twoFields) == "10.0.0.2")
        gateway.trustedProxies = try ["10.0.0.0/8", "::1"].map { try #require(NetworkRange($0)) }
        for (list, expected) in [
            (twoFields, "9.9.9.9"), ("2001:db8::7", "2001:db8::7"), ("10.0.0.9, ::1", "10.0.0.9"),
            ("9.9.9.9:50312, 10.0.0.2:443", "9.9.9.9"), ("[2001:db8::7]:1,,[::1]", "2001:db8::7"),
            ("", nil), ("unknown", nil), ("1.2.3.4, x, 10.0.0.9", nil), ("[1.2.3.4", nil),
        ] {
            #expect(try address(list) == expected)
        }
    }

    @Test("knows ranges of addresses")
    func ranges() throws {
        let range = try #require(NetworkRange("192.168.4.0/22"))
        for (text, isIn) in [
            ("192.168.4.1", true), ("192.168.7.255", true), ("192.168.8.0", false),
            ("::ffff:192.168.5.5", true), ("::1", false),
        ] {
            #expect(range.contains(try #require(NetworkAddress(Array(text.utf8)[...]))) == isIn)
        }
        for text in ["", "/8", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/8/8", "host", "::/129"] {
            #expect(NetworkRange(text) == nil, "\(text)")
        }
        #expect(NetworkRange("::ffff:192.168.4.0/118") == range)
        // As an IPv6 prefix, this would include every IPv4 address.
        #expect(NetworkRange("::ffff:192.168.4.0/22") == nil)
    }
}
