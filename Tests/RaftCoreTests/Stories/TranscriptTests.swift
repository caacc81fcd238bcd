// Checks the stories in `../Transcripts` line by line. Each one shows a past bug or a race from the
// literature, for people to read.

import Foundation
import Testing

@Suite("Transcripts")
struct TranscriptTests {
    private static let directory = URL(fileURLWithPath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent()
        .appendingPathComponent("Transcripts")

    private static let stories: [String] = {
        let files = try? FileManager.default.contentsOfDirectory(atPath: directory.path)
        return (files ?? []).filter { $0.hasSuffix(".txt") }.sorted()
    }()

    private static var isRewriting: Bool {
        ProcessInfo.processInfo.environment["HOLDFAST_REWRITE_TRANSCRIPTS"] == "1"
    }

    @Test("the outcomes in a story match what happens", arguments: stories)
    func story(name: String) throws {
        let file = Self.directory.appendingPathComponent(name)
        let written = try String(contentsOf: file, encoding: .utf8)
        let happened = try Story.retold(written)
        if Self.isRewriting {
            try happened.write(to: file, atomically: true, encoding: .utf8)
        } else if let difference = Self.difference(written, happened) {
            Issue.record("\(name) is not what happens:\n\(difference)")
        }
        #expect(!happened.contains("BROKEN:"))
    }

    @Test("there are stories, and each of them has commands and outcomes")
    func thereAreStories() throws {
        #expect(Self.stories.count >= 23)
        for name in Self.stories {
            let file = Self.directory.appendingPathComponent(name)
            let lines = try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
            #expect(lines.first?.hasPrefix("# ") == true, "\(name) opens with what it is about")
            #expect(lines.count { $0.hasPrefix("> ") } >= 5, "\(name)")
            #expect(lines.count { $0.hasPrefix("  ") } >= 10, "\(name)")
        }
    }

    /// The lines that differ, with their numbers; `nil` if none do.
    private static func difference(_ written: String, _ happened: String) -> String? {
        guard written != happened else { return nil }
        let old = written.split(separator: "\n", omittingEmptySubsequences: false)
        let new = happened.split(separator: "\n", omittingEmptySubsequences: false)
        let changes = new.difference(from: old).map { change in
            switch change {
            case .remove(let offset, let line, _): (offset, 0, "- \(offset + 1): \(line)")
            case .insert(let offset, let line, _): (offset, 1, "+ \(offset + 1): \(line)")
            }
        }
        return changes.sorted { ($0.0, $0.1) < ($1.0, $1.1) }.map(\.2).joined(separator: "\n")
    }

    // MARK: Tests of the comparison

    private static let sample = """
        # Three nodes elect the first.
        > new voters=3
        > elect 1
          1 is leader in term 1
        """

    @Test("a wrong, missing or changed line is detected")
    func comparison() throws {
        let written = try Story.retold(Self.sample)
        #expect(written.contains("1 is leader in term 1"))
        #expect(Self.difference(written, try Story.retold(written)) == nil)
        var lines = written.split(separator: "\n").map(String.init)
        let index = try #require(lines.firstIndex { $0.hasPrefix("  ") && $0.contains("leader") })
        for change in ["  1 is leader in term 2", nil, "  1 is leader in term 1\n  2 is leader"] {
            var changed = lines
            changed[index] = change ?? changed[index]
            if change == nil { changed.remove(at: index) }
            let text = changed.joined(separator: "\n")
            let difference = Self.difference(text, try Story.retold(text))
            #expect(difference?.isEmpty == false)
        }
        lines.append("> elect 1 2")
        #expect(throws: StoryError.self) { try Story.retold(lines.joined(separator: "\n")) }
    }

    @Test(
        "an unknown command is an error",
        arguments: [
            "> new voters", "> new votes=3", "> dance 1", "> tick 9", "> tick 1 3", "> cut 1-2",
            "> add 4 somehow", "> sync", "a line of prose", "> deliver 1->7", "> together read 1",
            "> together read 1 and read 2", "> together read 1 and dance 1", "> crash 1 mid-air",
            "> forge 1->2 snapshot 9@1", "> forge 1->2 term 1 snapshot 9",
            "> forge 1->2 term 1 wish 9", "> forge 1->2 term 1 entries 10 after 9@1",
            "> forge 3->1 term 1 lacks 9", "> lose", "> spoil 9",
        ]
    )
    func unknownCommands(command: String) {
        #expect(throws: StoryError.self) { try Story.retold("> new voters=3\n" + command) }
    }

    @Test("a story has the same outcomes each time")
    func determinism() throws {
        let story =
            "> new voters=3\n> elect 2\n> propose 2 a b\n> deliver\n> crash 1\n> run 30\n> state"
        let first = try Story.retold(story)
        #expect(first.split(separator: "\n").count > 20)
        #expect(try Story.retold(story) == first)
    }
}
