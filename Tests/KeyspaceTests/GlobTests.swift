// Tests that patterns match as in Redis.

import Keyspace
import TestKit
import Testing

@Suite("Patterns")
struct GlobTests {
    @Test(
        arguments: [
            ("*", "", true), ("*", "abc", true), ("a*", "abc", true), ("a*", "bc", false),
            ("*c", "abc", true), ("a*c", "abbc", true), ("a*b*c", "axbxxc", true),
            ("a?c", "abc", true), ("a?c", "ac", false), ("[abc]", "b", true),
            ("[a-c]", "b", true), ("[^a-c]", "b", false), ("[^a]", "b", true),
            ("\\*", "*", true), ("\\*", "a", false), ("", "", true), ("", "a", false),
            ("[a", "a", true), ("a**b", "ab", true), ("session:*:x", "session:1:x", true),
        ]
    )
    func matches(pattern: String, text: String, isMatch: Bool) {
        #expect(GlobPattern(pattern.utf8).matches(Array(text.utf8)) == isMatch)
    }

    /// Tries every way to match, as the definition says.
    private func isMatch(_ pattern: ArraySlice<String>, _ text: [UInt8]) -> Bool {
        var ends: Set = [0]
        for element in pattern {
            guard let first = ends.min() else { return false }
            let accepted = ["?": "ab", "[^a]": "b", "[a-b]": "ab"][element] ?? element
            ends =
                element == "*"
                ? Set(first...text.count)
                : Set(
                    ends.filter { $0 < text.count && accepted.utf8.contains(text[$0]) }.map {
                        $0 + 1
                    }
                )
        }
        return ends.contains(text.count)
    }

    @Test("patterns of several words match as defined", arguments: 1...3)
    func random(seed: UInt64) {
        var random = SeededRandom(seed)
        var matches = 0
        for _ in 0..<100 {
            let text = (0..<random.below(200)).map { _ in UInt8(0x61 + random.below(2)) }
            var pattern = text.map { byte in
                ["?", "*", "[a-b]", byte == 0x61 ? "a" : "[^a]", byte == 0x61 ? "a" : "b"][
                    random.below(5)
                ]
            }
            for _ in 0..<random.below(3) {
                pattern.insert("b", at: random.below(pattern.count + 1))
            }
            let expected = isMatch(pattern[...], text)
            #expect(GlobPattern(pattern.joined().utf8).matches(text) == expected)
            if expected { matches += 1 }
        }
        #expect(20...95 ~= matches)
    }

    @Test func ignoresCase() {
        #expect(GlobPattern("SAVE".utf8, ignoringCase: true).matches(Array("save".utf8)))
        #expect(GlobPattern("[S][A-C]ve".utf8, ignoringCase: true).matches(Array("save".utf8)))
        #expect(!GlobPattern("SAVE".utf8).matches(Array("save".utf8)))
    }
}
