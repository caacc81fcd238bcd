// Tests the comparison of URLs, which also arrive in the proofs of clients.

import ClusterConfig
import TestKit
import Testing

@Suite("Public URLs")
struct PublicURLTests {
    @Test("the letter case of scheme and host, and a default port, make no difference")
    func normalized() {
        #expect(
            PublicURL("HTTPS://App.example:443/A%2f")?.description == "https://app.example/A%2f"
        )
        #expect(PublicURL("http://[::1]:443")?.description == "http://[::1]:443")
    }

    @Test("no text traps, and an accepted one fits into a header")
    func properties() {
        var random = SeededRandom(1)
        let parts = [
            "a", "xn--", ".", "[", "]", "::1", ":", "443", "99999999999999999999", "/", "%", "%0a",
            "\"", "<", "\\", " ", "\n", "\0", "é", "\u{301}",
        ]
        var accepted = 0
        for _ in 0..<5_000 {
            let text = "https://" + (0...random.below(5)).map { _ in random.pick(parts) }.joined()
            guard let url = PublicURL(text) else { continue }
            accepted += 1
            let bytes = url.description.utf8
            #expect(bytes.allSatisfy { 0x21...0x7e ~= $0 && !"\"<\\".utf8.contains($0) }, "\(text)")
        }
        #expect(accepted >= 100)
    }
}
