import RaftCore
import Testing

@testable import ClusterConfig

@Suite("YAML documents")
struct YAMLNodeTests {
    private func problem(_ yaml: String) -> String? {
        do {
            _ = try YAMLNode(parsing: yaml, file: "f")
            return nil
        } catch {
            return error.description
        }
    }

    @Test("an alias repeats the latest node of its anchor, and nodes know their lines")
    func aliases() throws {
        let root = try YAMLNode(parsing: "---\n- &a x\n- *a\n- &a [y]\n- *a\n...\n", file: "f")
        let items = try #require(root.items)
        #expect(items.map { $0.text ?? $0.items?.first?.text } == ["x", "x", "y", "y"])
        #expect(items.map(\.line) == [2, 2, 4, 4])
    }

    @Test(
        "what cannot be one document is reported with its line",
        arguments: [
            ("a: 1\n---\nb: 2", "f:2: is not one YAML document: a second one begins here"),
            ("a: 1\nb: *c", "f:2: is not YAML: found undefined alias"),
            ("a: &b [*b]", "f:1: is not YAML: found undefined alias"),
            ("a: 1\n\nb: \u{1}", "f:3: is not YAML: control characters are not allowed"),
            (
                "a:\n\tb: 1",
                "f:2: is not YAML: found character that cannot start any token; "
                    + "indent with spaces, not tabs"
            ),
            ("# only a comment\n", "f: is empty"),
        ]
    )
    func errors(yaml: String, expected: String) { #expect(problem(yaml) == expected) }

    @Test("deep nesting is refused, and aliases that double at each level are not expanded")
    func largeDocuments() {
        #expect(problem(String(repeating: "[", count: 100_000)) == "f:1: is nested too deeply")
        let doubling = (1...200).map { "- &a\($0) [*a\($0 - 1), *a\($0 - 1)]\n" }.joined()
        #expect(problem("- &a0 x\n" + doubling)?.hasSuffix("is nested too deeply") == true)
        let shallow = (1...25).map { "- &a\($0) [*a\($0 - 1), *a\($0 - 1), *a\($0 - 1)]\n" }
        #expect(problem("- &a0 x\n" + shallow.joined()) == nil)
    }

    @Test("any sequence of YAML's tokens gives a tree, or an error at one of its lines")
    func randomTokens() {
        let tokens = [
            "a", "b", ": ", "- ", "? ", "\n", "\n  ", "[", "]", "{", "}", ", ", "&x ", "*x ", "~",
            "!!null ", "'", "\"", "\\", "|\n", "---\n", "...\n", "#", "é",
        ]
        var random = SplitMix64(1)
        var trees = 0
        for _ in 0..<20_000 {
            let yaml = (0...random.below(12)).map { _ in tokens[random.below(tokens.count)] }
                .joined()
            do {
                _ = try YAMLNode(parsing: yaml, file: "f")
                trees += 1
            } catch {
                let lines = yaml.utf8.count { $0 == UInt8(ascii: "\n") } + 2
                #expect((1...lines).contains(error.line ?? 1), "\(yaml.debugDescription)")
            }
        }
        #expect((2_000..<18_000).contains(trees))
    }
}
