// Tests when a device must pass the second factor again, and when a stranger's login is reported.

import ClusterStatus
import HoldfastWire
import Testing

@testable import HoldfastServer

@Suite("Trust in a device")
struct DeviceTrustTests {
    private let site = TokenSite()

    @discardableResult
    private func logIn(_ device: String, _ level: Int = 1) -> ReplyFields {
        ReplyFields(
            site.send("SESSION CREATE alice DEVICE-ID \(device) AAL \(level) IDLE 0 TTL 60000000")
        )
    }

    private func levels(_ devices: String...) -> [UInt64?] {
        devices.map { logIn($0).number("device-aal") }
    }

    @Test(
        "only a logout from elsewhere withdraws a level, and the device stays known",
        arguments: [
            ("REVOKE <id>", [2, 2]), ("REVOKE <handle> HANDLE", [1, 2]),
            ("REVOKEALL alice", [1, 1]),
            ("REVOKEALL alice EXCEPT <handle>", [2, 1]),
        ] as [(String, [UInt64?])]
    )
    func withdrawal(command: String, expected: [UInt64?]) {
        let laptop = logIn("laptop", 2)
        logIn("phone", 2)
        site.send(
            ["id", "handle"].reduce("SESSION " + command) {
                $0.replacing("<\($1)>", with: laptop.text($1) ?? "")
            }
        )
        #expect(levels("laptop", "phone") == expected)
        #expect(
            ["laptop", "thief", "thief"].map { logIn($0).text("device-status") } == [
                "known", "new", "new",
            ]
        )
        logIn("laptop", 2)
        #expect(levels("laptop") == [2])
    }

    @Test("a session without a device may be on any", arguments: [false, true])
    func unknownDevice(isAll: Bool) {
        let kept = logIn("laptop", 2).text("handle") ?? ""
        let other = site.field("handle", of: "SESSION CREATE alice")
        site.send(
            isAll ? "SESSION REVOKEALL alice EXCEPT \(kept)" : "SESSION REVOKE \(other) HANDLE"
        )
        #expect(levels("laptop") == [1])
    }

    @Test("logins with the password alone do not extend a second factor")
    func lapse() {
        logIn("laptop", 2)
        for (days, level) in [(50, 2), (39, 2), (1, 1)] as [(UInt64, UInt64)] {
            site.wait(days * 86_400)
            #expect(levels("laptop") == [level])
        }
    }

    @Test("a session that outlasts the entry of its device still tells it from a stranger's")
    func longSession() {
        logIn("phone", 2)
        site.wait(100 * 86_400)
        #expect(
            ["thief", "thief", "phone"].map { logIn($0).text("device-status") } == [
                "new", "new", "known",
            ]
        )
    }
}
