"""Tests of swift_source.py and mutations.py. Run by `scripts/mutate --check`."""
import pathlib
import sys
import tempfile
import textwrap
import unittest

import mutations
import swift_source

SOURCE = '''\
// A file.
struct Ballot: Sendable {
    /// Counts.
    private(set) var votes = 0
    var isEmpty: Bool { votes == 0 }

    init(votes: Int) {
        self.votes = votes
    }

    @inline(__always)
    mutating func record(_ vote: Bool) {
        // One that was refused counts for nothing.
        guard vote else { return }
        votes += 1
    }
}

extension Ballot {
    func record() -> Bool {
        votes += 1
        return votes
            > 1  // more than one
    }
}
'''


def mutated(edits, source=SOURCE):
    """Returns `source` after a mutation with these edits."""
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder) / "1-test.txt"
        path.write_text("a title\nOrigin: a test\nA reason.\n\n" + textwrap.dedent(edits))
        return mutations.Mutation(path).mutated("Sources/Core/A/B.swift", source)


class SwiftSource(unittest.TestCase):
    def test_tokens_leave_out_comments_and_white_space(self):
        self.assertEqual(swift_source.words("a /* b /* c */ d */ .e() // f\n+1"), ["a", ".", "e", "(", ")", "+", "1"])

    def test_strings_are_one_token_whatever_they_hold(self):
        for string in [
            r'"// no comment"', r'"\"{"', r'"\(a["}"] ?? "\(b)")"', r'#"""#', r'#"\("#', '"""\n  "{" \\(c)\n  """', '""',
        ]:
            self.assertEqual(swift_source.words(string + " }"), [string, "}"])

    def test_what_does_not_end_is_an_error(self):
        for text in ['"a', "/* a", '"\\(a"', "{", ")", "(]"]:
            with self.assertRaises(swift_source.SourceError, msg=text):
                swift_source.parsed(text)

    def test_declarations_are_found_with_their_modifiers(self):
        source, found = swift_source.parsed(SOURCE)
        self.assertEqual(
            [(each.name, source[each.first].text, source[each.end - 1].text) for each in found],
            [
                ("struct Ballot", "struct", "}"), ("var votes", "private", "0"), ("var isEmpty", "var", "}"),
                ("init", "init", "}"), ("func record", "@inline", "}"), ("extension Ballot", "extension", "}"),
                ("func record", "func", "}"),
            ],
        )


class Applying(unittest.TestCase):
    def test_only_the_text_changes(self):
        changed = mutated("""
            in Sources/Core/A/B.swift: init
            replace
                self.votes = votes
            with
                if votes > 0 {
                    self.votes = votes
                }
            in Sources/Core/A/B.swift: struct Ballot
            remove
                guard vote else { return }
        """)
        wanted = SOURCE.replace("        guard vote else { return }\n", "").replace(
            "        self.votes = votes\n", "        if votes > 0 {\n            self.votes = votes\n        }\n"
        )
        self.assertEqual(changed, wanted)

    def test_a_part_of_a_line_can_be_replaced(self):
        changed = mutated("in Sources/Core/A/B.swift: var isEmpty\nreplace\n    votes == 0\nwith\n    votes == 1\n")
        self.assertEqual(changed, SOURCE.replace("votes == 0", "votes == 1"))

    def test_layout_comments_and_other_functions_do_not_matter(self):
        edit = "in Sources/Core/A/B.swift: func record\nremove\n    guard vote\n        else { return }\n    votes += 1\n"
        source = SOURCE.replace("{ return }\n", "{ return }  \n\n    // Another comment.\n\t")
        changed = mutated(edit, "let first = 1\n" + source.replace("extension Ballot", "func other() {}\n\nextension Ballot"))
        self.assertNotIn("guard vote", changed)
        self.assertNotIn("Another comment", changed)
        self.assertIn("func other() {}", changed)

    def test_faults_say_what_was_looked_for_and_where(self):
        place = "in Sources/Core/A/B.swift: func record\n"
        for edits, message in [
            (place + "remove\n  votes += 1\n", r"(?s)`func record` in Sources/Core/A/B.swift, line 11, 20, .* 2 times.*votes \+= 1"),
            (place + "remove\n  votes += 2\n", r"(?s)`func record` in .* nowhere:.*votes \+= 2"),
            ("in Sources/Core/A/B.swift: func count\nremove\n  votes\n", "B.swift has no `func count`"),
            (place + "remove\n  vote else {\nremove\n  guard vote\n", "overlap"),
            (place + "replace\n  guard vote\nwith\n  guard  vote\n", "changes nothing"),
            (place + "remove\n  // One that\n", "nothing but comments"),
            (place + "replace\n  guard vote\n", "no `with`"),
            (place + "replace\n  guard vote\nremove\n  vote\n", "no `with`"),
            (place + "with\n  guard vote\n", "no `replace`"),
            (place + "remove\n", "no indented text"),
            (place + "erase\n  vote\n", "`erase` stands where"),
            ("remove\n  vote\n", "`remove` stands where"),
            (place, "replaces nothing"),
        ]:
            with self.assertRaisesRegex(mutations.Fault, message, msg=edits):
                mutated(edits)


def run():
    """Runs all tests. Ends the process if one fails."""
    tests = unittest.defaultTestLoader.loadTestsFromModule(sys.modules[__name__])
    if not unittest.TextTestRunner(verbosity=0).run(tests).wasSuccessful():
        sys.exit(1)


if __name__ == "__main__":
    run()
