// Tests parsing `HOLDFAST USERS`, and the commands that each role may send.

import Commands
import StateMachine
import Testing

@Suite("Requests about users")
struct UserRequestTests {
    private let digest = String(repeating: "0a", count: 32)

    @Test("are parsed in any letter case, with a verifier")
    func taken() {
        for line in [
            "HOLDFAST USERS LIST", "holdfast users add ann APP sha256$\(digest)",
            "HOLDFAST USERS ADD ann operator scrypt$00$\(digest)",
            "HOLDFAST USERS CHANGE ann state off", "HOLDFAST USERS PASSWORD ann discard new",
            "HOLDFAST USERS PASSWORD ann ADD sha256$\(digest)", "HOLDFAST USERS SALT ann",
            "HOLDFAST USERS CHANGE ann ROLE check VERIFIER sha256$\(digest) STATE ON",
            "HOLDFAST USERS REMOVE ann", "HOLDFAST USERS REMOVE ann SLOT 0", "ACL WHOAMI",
            "acl list",
        ] {
            #expect(refusal(line) == nil, "\(line)")
        }
    }

    @Test("are refused with the reason")
    func refused() {
        for (line, reason) in [
            ("HOLDFAST USERS ADD ann king sha256$\(digest)", "the role must be one of check, app"),
            ("HOLDFAST USERS ADD ann app secret", "invalid password verifier"),
            ("HOLDFAST USERS ADD holdfast-cluster app sha256$\(digest)", "does not begin with"),
            ("HOLDFAST USERS ADD \u{e9}va app sha256$\(digest)", "visible ASCII"),
            ("HOLDFAST USERS ADD  app sha256$\(digest)", "visible ASCII"),
            ("HOLDFAST USERS CHANGE ann STATE maybe", "syntax error"),
            ("HOLDFAST USERS PASSWORD ann ADD secret", "invalid password verifier"),
            ("HOLDFAST USERS PASSWORD ann DISCARD both", "syntax error"),
            ("HOLDFAST USERS CHANGE ann ROLE", "syntax error"),
            ("HOLDFAST USERS ADD ann app sha256$\(digest) SLOT 0", "syntax error"),
            ("HOLDFAST USERS CHANGE SLOT 0", "wrong number of arguments"),
            ("HOLDFAST USERS REMOVE ann SLOT 1", "syntax error"),
        ] {
            #expect(refusal(line)?.contains(reason) == true, "\(line): \(refusal(line) ?? "taken")")
        }
    }

    @Test("are refused if no password can match the verifier")
    func malformedVerifier() {
        let verifiers: [String] = [
            "", "sha256$", "sha256$junk", "sha256$00", "sha256$\(digest.uppercased())",
            "sha256$00$\(digest)", "scrypt$\(digest)", "scrypt$00$00",
        ]
        for verifier in verifiers {
            for command in ["ADD ann app", "CHANGE ann VERIFIER"] {
                let line = "HOLDFAST USERS \(command) \(verifier)"
                #expect(refusal(line)?.contains("invalid password verifier") == true, "\(line)")
            }
        }
    }

    @Test("each role may send only its commands")
    func rights() {
        let all: [Access] = [.anyone, .user, .checker, .monitor, .app, .admin]
        func allowed(_ role: UserRole) -> [Access] { all.filter(role.allows) }
        #expect(allowed(.check) == [.anyone, .user, .checker])
        #expect(allowed(.app) == [.anyone, .user, .checker, .app])
        #expect(allowed(.monitor) == [.anyone, .user, .monitor])
        #expect(allowed(.operation) == all)
    }
}
