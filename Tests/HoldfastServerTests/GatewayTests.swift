// What the gateway reads from a proxy's request, and what it writes into headers.

import Bytes
import ClusterConfig
import HoldfastWire
import Testing

@testable import HoldfastServer

@Suite("The gateway for reverse proxies")
struct GatewayTests {
    @Test("finds the cookie among others")
    func cookies() {
        func values(_ header: String) -> [String] { GatewayCheck.values(of: "s", in: header) }
        #expect(values("a=1; s=x.y; b=2") == ["x.y"])
        #expect(values("s=\"x.y\";s=z") == ["x.y", "z"])
        #expect(values(" s = x=y ") == ["x=y"])
        #expect(values("S=1; as=2; s") == [])
        #expect(values("") == [] && values(";;=;") == [])
    }

    @Test("an empty or invalid level admits no login")
    func levels() {
        #expect(["", "x=1", "x=1&aal=2"].map(GatewayCheck.requiredLevel) == [0, 0, 2])
        for query in ["aal=", "aal", "aal=&x=1", "aal=two"] {
            #expect(GatewayCheck.requiredLevel(query) == UInt64.max)
        }
    }

    @Test("text of users becomes one visible word")
    func encoded() {
        let pairs: [(String?, String)] = [
            (nil, "-"), ("", "-"), ("-", "%2D"), ("ann@example.org", "ann@example.org"),
            ("a b\r\nX: y", "a%20b%0D%0AX:%20y"), ("é%", "%C3%A9%25"),
        ]
        for (text, expected) in pairs {
            #expect(GatewayCheck.encoded(text.map { .bulk(Array($0.utf8)) }) == expected)
        }
        #expect(GatewayCheck.encoded(.bulk([0xff, 0x61])) == "%FFa")
    }

    @Test("finds the browser's address: the last one before the trusted proxies")
    func addresses() throws {
        var gateway = Gateway()
        #expect(gateway.clientAddress(forwarded: ["6.6.6.6", "9.9.9.9, 10.0.0.2"]) == "10.0.0.2")
        gateway.trustedProxies = try ["10.0.0.0/8", "::1"].map { try #require(NetworkRange($0)) }
        #expect(gateway.clientAddress(forwarded: ["6.6.6.6", "9.9.9.9, 10.0.0.2"]) == "9.9.9.9")
        #expect(gateway.clientAddress(forwarded: ["2001:db8::7"]) == "2001:db8::7")
        for nothing in [[], ["unknown"], ["1.2.3.4, x, 10.0.0.9"], ["10.0.0.9"]] {
            #expect(gateway.clientAddress(forwarded: nothing) == nil)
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
