// Tests places, devices and erasure, from the command to the state machine.

import ClusterConfig
import ClusterStatus
import HoldfastWire
import Testing

@testable import HoldfastServer
@testable import HttpPort

@Suite("Signs of a theft")
struct TheftTests {
    private let site = TokenSite()
    private let home = "IP 192.0.2.1"
    private let away = "IP 198.51.100.1"

    init() { site.send("HOLDFAST POLICY SET default PLACES ON IDLE 9000") }

    private func logIn(_ options: String) -> String {
        site.field("id", of: "SESSION CREATE alice \(options)")
    }

    private func use(_ id: String, _ options: String...) -> [String] {
        options.map { site.field("places", of: "SESSION VALIDATE \(id) \($0)") }
    }

    private func events(_ member: String = "kind", _ line: String = "HISTORY alice") -> [String] {
        guard case .array(let all)? = ReplyFields(site.send("SESSION \(line)"))["events"] else {
            return []
        }
        return all.compactMap { ReplyFields($0).text(member) }
    }

    private func listed(_ names: String...) -> [String?] {
        guard case .array(let all) = site.send("SESSION LIST alice") else { return [] }
        return all.flatMap { names.map(ReplyFields($0).text) }
    }

    private func device(_ id: String, _ options: String = "AAL 1") -> String {
        let reply = ReplyFields(site.send("SESSION CREATE alice DEVICE-ID \(id) \(options)"))
        return "\(reply.text("device-status") ?? "") \(reply.number("device-aal") ?? 9)"
    }

    @Test(
        "an alternating copy is reported at the fourth request",
        arguments: [
            ("IP 192.0.2.1", "IP 192.0.22.1"), ("IP 2001:db8:0:100::1", "IP 2001:db8:0:200::1"),
            ("IP 2001::1:2:3", "IP 2001::1:2:3:4:5:6"),
            ("IP ::ffff:192.0.2.1", "IP ::ffff:192.0.3.1"),
            ("IP 0:0:0:0:0:ffff:192.0.2.1", "IP 0:0:0:0:0:ffff:192.0.3.1"),
            ("IP 192.0.2.1 PLACE DE", "IP 2001:db8::1 PLACE BR"),
        ]
    )
    func copy(owner: String, thief: String) {
        #expect(
            use(logIn(owner), owner, thief, owner, thief) == ["", "moved", "moved", "two-places"]
        )
        #expect(events() == ["two-places", "moved", "created"])
    }

    @Test("a login without a label hides no thief", arguments: ["DE", "192.0.2.1"])
    func firstLabel(label: String) {
        let (owner, thief) = ("\(home) PLACE \(label)", "\(away) PLACE BR")
        #expect(use(logIn(home), thief) == ["moved"] && events("reason").first == "BR")
        #expect(
            use(logIn(home), owner, thief, owner, thief) == ["", "moved", "moved", "two-places"]
        )
    }

    @Test("a rotation's address is a place among labels, and takes no label of another network")
    func stepUpWithLabels() {
        let (owner, thief) = ("\(home) PLACE DE", "IP 203.0.113.1 PLACE BR")
        var id = site.field("id", of: "SESSION ROTATE \(logIn(owner)) \(home) AGENT a")
        #expect(listed("last-ip", "last-place") == ["192.0.2.1", "DE"])
        id = site.field("id", of: "SESSION ROTATE \(id) \(away) AGENT a")
        #expect(listed("last-ip", "last-place") == ["198.51.100.1", ""])
        #expect(use(id, owner, thief, owner, thief) == ["", "moved", "moved", "two-places"])
        site.wait(1)
        id = site.field("id", of: "SESSION ROTATE \(id) \(home) AGENT a")
        #expect(use(id, "", thief) == ["", "moved"])
    }

    @Test("one network, two stacks and missing addresses are no move")
    func staying() {
        let id = logIn(home)
        for _ in 0..<3 {
            let others = use(id, home, "IP 2001:db8::1", "", "IP 2001:db8:0:ff::2", "IP unknown")
            #expect(Set(others + use(id, "IP ::ffff:192.0.2.9", "IP 192.0.2.200")) == [""])
        }
        #expect(events() == ["created"] && listed("last-ip") == ["2001:db8::1"])
        site.wait(700)
        #expect(use(id, home) == [""] && listed("last-ip") == ["192.0.2.1"])
    }

    @Test("a commuter only moves, and the list keeps the login's address")
    func commuter() {
        let id = logIn(home)
        #expect(use(id, "\(away) NOTOUCH", home) == ["moved", ""])
        for place in [away, home, away, home, away] {
            site.wait(301)
            #expect(use(id, place) == ["moved"])
        }
        #expect(events() == ["moved", "created"])
        #expect(listed("ip", "last-ip", "last-place") == ["192.0.2.1", "198.51.100.1", ""])
        site.send("HOLDFAST POLICY SET default")
        #expect(use(id, home) == [""] && listed("last-ip") == [nil])
    }

    @Test("a renderer's refreshes are not a second place; a first use elsewhere still counts")
    func renderer() {
        var tokens = [site.field("refresh-token", of: "SESSION CREATE alice REFRESH \(home)")]
        for _ in 0..<6 {
            let pair = ReplyFields(site.send("SESSION REFRESH \(tokens[0]) \(away)"))
            tokens.insert(pair.text("refresh-token") ?? "", at: 0)
            #expect(use(pair.text("id") ?? "", home) == ["moved"])
            site.wait(31)
        }
        #expect(events() == ["moved", "created"] && listed("last-ip") == ["192.0.2.1"])
        #expect(site.field("status", of: "SESSION REFRESH \(tokens[1])") == "reused")
    }

    @Test("an alert survives a rotation, and a step-up clears it only for the new id")
    func stepUp() {
        let id = logIn(home)
        _ = use(id, away, home, away)
        site.wait(1)
        let rotated = site.field("id", of: "SESSION ROTATE \(id)")
        #expect(use(rotated, "") == ["two-places"])
        let raised = site.field("id", of: "SESSION ROTATE \(rotated) AAL 2 GRACE 30")
        #expect(use(raised, home) + use(rotated, "") == ["", "two-places"])
        #expect(use(raised, away) == ["moved"])
        let abroad = site.field("id", of: "SESSION ROTATE \(raised) IP 203.0.113.1 AGENT a")
        #expect(use(abroad, "IP 203.0.113.1") == [""])
    }

    @Test("the gateway takes the proxy's label, and cuts a long one")
    func header() throws {
        site.gateway.placeHeader = "x-place"
        let token = site.field("refresh-token", of: "SESSION CREATE alice REFRESH PLACE DE")
        let headers = ["X-Place: DE", "X-PLACE: " + String(repeating: "€", count: 99)]
        _ = try site.post(.token, "grant_type=refresh_token&refresh_token=\(token)", headers)
        #expect(events("reason") == [String(repeating: "€", count: 21), ""])
    }

    @Test("a thief stays new and displaces nobody; a step-up makes a device known")
    func devices() {
        #expect([device("own", "AAL 2"), device("own")] == ["first 0", "known 2"])
        #expect([device("thief"), device("thief")] == ["new 0", "new 1"])
        for number in 0..<40 { #expect(device("\(number)") == "new 0") }
        site.send("SESSION ROTATE \(logIn("DEVICE-ID laptop")) AAL 2")
        let token = site.field("refresh-token", of: "SESSION CREATE alice REFRESH DEVICE-ID phone")
        site.send("SESSION REFRESH \(token) AAL 3")
        #expect(
            ["own", "laptop", "phone"].map { device($0) } == ["known 2", "known 2", "known 3"]
        )
        site.wait(89 * 86_400)
        #expect(device("own") == "known 2")
        site.wait(86_400)
        #expect(device("phone") == "new 0")
    }

    @Test("a retry gets the first answer about its device")
    func retry() {
        _ = device("own")
        #expect(
            [1, 1, 2].map { device("other", "AAL 1 REQ \($0)") } == ["new 0", "new 0", "known 1"]
        )
        #expect(events().count { $0 == "new-device" } == 1)
    }

    @Test("FORGET keeps only handles, also if old ids come back")
    func forget() {
        let ids = (0..<3).map { logIn("\(home) DEVICE-ID \($0) DEVICE phone PLACE DE") }
        site.send("SESSION CREATE bob IP 203.0.113.1")
        for id in ids.prefix(2) { site.send("SESSION REVOKE \(id) REASON private BY alice") }
        _ = use(ids[0], away) + use(ids[2], "\(away) PLACE BR")
        #expect(events("kind", "HISTORY alice COUNT 2") == ["moved", "used-after-end"])
        let handles = events("handle", "EVENTS *")
        #expect(site.send("SESSION FORGET alice") == .integer(1))
        for id in ids { #expect(site.field("by", of: "SESSION VALIDATE \(id) \(home)") == "") }
        #expect(ids.allSatisfy { site.status($0) == "revoked" })
        let texts = ["subject", "ip", "by", "reason"].flatMap { events($0, "EVENTS *") }
        #expect(Set(texts) == ["", "bob", "203.0.113.1", "revoked", "forgotten"])
        #expect(events("handle", "EVENTS *").dropLast() == handles && events() == [])
        #expect(device("0") == "first 0")
    }
}
