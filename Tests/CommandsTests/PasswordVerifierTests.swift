// Tests that password verifiers match only their password.

import Testing

@testable import Secrets

@Suite("Password verifiers")
struct PasswordVerifierTests {
    @Test("two passwords with one salt cost one slow hash, also if the password is wrong")
    func sharedSalt() {
        let verifiers = ["scrypt$00$new", "scrypt$00$old"].map { PasswordVerifier($0.utf8) }
        #expect(verifiers[0].salt == "00" && PasswordVerifier.generate().verifier.salt == nil)
        for (password, index) in [("new", 0), ("old", 1), ("wrong", nil)] as [(String, Int?)] {
            var count = 0
            let found = PasswordVerifier.first(of: verifiers, matching: Array(password.utf8)) {
                bytes,
                _ in
                count += 1
                return String(decoding: bytes, as: UTF8.self)
            }
            #expect(found == index.map { verifiers[$0] } && count == 1)
        }
    }

    @Test("a generated password matches its verifier, which does not contain it")
    func generated() {
        let (password, verifier) = PasswordVerifier.generate()
        #expect(password.utf8.count == 43)
        #expect(verifier.matches(Array(password.utf8)))
        #expect(!verifier.matches(Array(password.utf8.dropLast())))
        #expect(!verifier.matches([]))
        #expect(!verifier.text.contains(password.prefix(8)))
        #expect(!verifier.isSlow)
        #expect(PasswordVerifier.generate().password != password)
        #expect(PasswordVerifier(Array(verifier.text.utf8)) == verifier)
    }

    @Test("a chosen password has a slow verifier with a random salt")
    func chosen() {
        let password = Array("correct horse battery".utf8)
        let verifier = PasswordVerifier.scrypt(password: password)
        #expect(verifier.isSlow)
        #expect(verifier.matches(password))
        #expect(!verifier.matches(Array("correct horse".utf8)))
        #expect(PasswordVerifier.scrypt(password: password) != verifier)
    }

    @Test(
        "an invalid verifier matches no password",
        arguments: ["", "$", "sha256$", "sha256$$", "scrypt$", "scrypt$$", "md5$00", "plain"]
    )
    func unreadable(text: String) {
        for password in ["", "plain", "00"] {
            #expect(!PasswordVerifier(Array(text.utf8)).matches(Array(password.utf8)))
        }
    }
}
