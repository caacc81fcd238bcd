"""The mutations of Tests/Mutations: reads them, checks them, and applies them to a copy of the sources.

`scripts/mutate` runs the simulator and the unit tests on the mutations directly in that folder. Those in its subfolder
`Server` are only for `scripts/chaos --prove`.

A mutation is a text file:

    a node votes for two candidates of one term
    Origin: RedisLabs/raft#62
    A vote was given already; the second one can make a second leader of the same term.

    in Sources/Core/RaftCore/Election.swift: func answerVote
    replace
        let isFree = vote == candidate || (vote == nil && leader == nil)
    with
        let isFree = vote == candidate || leader == nil

Title, origin and reason come first. `in` names a file and, in it, a function, property or type as it is declared: `func
answerVote`, `init`, `var isDirty`, `struct Quorum`. `remove` instead of `replace` has no `with`. A mutation can have several
`in`, and several replacements after each. The text must occur exactly once in all declarations of that name. It is
compared as the compiler sees it: comments, indentation and line breaks do not matter.
"""
import pathlib
import re

import swift_source

ROOT = pathlib.Path(__file__).resolve().parent.parent
FOLDER = ROOT / "Tests" / "Mutations"
SERVER_FOLDER = FOLDER / "Server"
PLACE = re.compile(r"in (Sources/\w+/\S+\.swift): (.+)")
HEAD = re.compile(r"(.+)\nOrigin: (.+)\n((?:.+\n)+)\n")


class Fault(Exception):
    """A mutation cannot be read or applied; the message says why."""


# The errors that reading or applying a mutation can raise.
FAULTS = (Fault, swift_source.SourceError, OSError, UnicodeDecodeError)


class Edit:
    """One replacement: `wanted` becomes `instead` in the declarations called `scope` of `file`."""

    def __init__(self, file, scope, wanted, instead):
        self.file, self.scope, self.wanted, self.instead = file, scope, wanted, instead

    def scopes(self, source):
        """Returns the tokens of the source, and the declarations in which to search for the text."""
        found, declared = swift_source.parsed(source)
        scopes = [declaration for declaration in declared if declaration.name == self.scope]
        if not scopes:
            raise Fault(f"{self.file} has no `{self.scope}`")
        return found, scopes

    def span(self, source):
        """Returns the start and end offsets of the text in the source."""
        found, scopes = self.scopes(source)
        lines = ", ".join(str(swift_source.line_number(source, found[scope.first].start)) for scope in scopes)
        wanted = swift_source.words(self.wanted)
        if not wanted:
            raise Fault("a text to replace has nothing but comments")
        places = {
            place
            for scope in scopes
            for place in range(scope.first, scope.end - len(wanted) + 1)
            if found[place].text == wanted[0]
            and [token.text for token in found[place : place + len(wanted)]] == wanted
        }
        if len(places) != 1:
            often = f"{len(places)} times, not once" if places else "nowhere"
            raise Fault(f"`{self.scope}` in {self.file}, line {lines}, has this text {often}:\n{self.wanted}")
        first = places.pop()
        return found[first].start, found[first + len(wanted) - 1].end

    def change(self, source):
        """Returns the start and end offsets to replace, and the new text, indented like the old."""
        start, end = self.span(source)
        line = source.rfind("\n", 0, start) + 1
        line_end = (source + "\n").index("\n", end)
        is_whole_lines = not source[line:start].strip() and not source[end:line_end].strip()
        if not self.instead and is_whole_lines:
            return line, line_end + 1, ""
        # Shift all new lines by the difference between the old text's indentation in the source and in the mutation.
        shift = indentation(source[line:]) - indentation(self.wanted)
        lines = [shifted(line, shift) for line in self.instead.split("\n")]
        if is_whole_lines:
            return line, end, "\n".join(lines)
        return start, end, "\n".join([lines[0].lstrip(), *lines[1:]])


def indentation(text):
    return len(text) - len(text.lstrip(" "))


def shifted(line, by):
    return " " * max(indentation(line) + by, 0) + line.lstrip(" ") if line.strip() else ""


class Mutation:
    """A file of Tests/Mutations. Reading it throws `Fault`."""

    def __init__(self, path):
        self.path = path
        self.name = path.stem
        self.text = path.read_text()
        head = HEAD.match(self.text)
        if not head:
            raise Fault('it does not begin with a title, a line "Origin: ...", a reason and an empty line')
        self.title, self.origin = head[1], head[2]
        self.edits = list(read_edits(self.text[head.end() :]))
        if not self.edits:
            raise Fault("it replaces nothing")
        self.files = sorted({edit.file for edit in self.edits})
        self.module = pathlib.PurePosixPath(self.files[0]).parts[2]

    def mutated(self, name, source):
        """Returns `source`, the text of the file `name`, with the mutation applied."""
        changes = sorted(edit.change(source) for edit in self.edits if edit.file == name)
        for (_, end, _), (start, _, _) in zip(changes, changes[1:]):
            if start < end:
                raise Fault(f"two of its replacements overlap in {name}")
        text = source
        for start, end, instead in reversed(changes):
            text = text[:start] + instead + text[end:]
        if swift_source.words(text) == swift_source.words(source):
            raise Fault(f"it changes nothing in {name}")
        return text

    def planted(self, tree):
        """Returns the mutated text of each affected file of `tree`, by name. Writes nothing."""
        return {name: self.mutated(name, (tree / name).read_text()) for name in self.files}

    def plant(self, tree):
        """Applies the mutation to the files of `tree`."""
        for name, text in self.planted(tree).items():
            (tree / name).write_text(text)


def read_edits(text):
    """Reads what follows the head: `in`, then `replace`, `with` and `remove`, each before an indented text."""
    place = wanted = None
    for block in re.split(r"\n+(?=\S)", text.strip("\n")):
        keyword, _, body = block.partition("\n")
        keyword, body = keyword.rstrip(), body.rstrip()
        if wanted is not None and keyword != "with":
            raise Fault("`replace` has no `with` after it")
        if found := PLACE.fullmatch(keyword):
            place = found
            continue
        if place is None or keyword not in ("replace", "with", "remove"):
            raise Fault(f"`{keyword}` stands where `in FILE: DECLARATION`, `replace`, `with` or `remove` must")
        if not body:
            raise Fault(f"no indented text follows `{keyword}`")
        if keyword == "replace":
            wanted = body
        elif keyword == "remove":
            yield Edit(place[1], place[2], body, "")
        elif wanted is None:
            raise Fault("`with` has no `replace` before it")
        else:
            yield Edit(place[1], place[2], wanted, body)
            wanted = None
    if wanted is not None:
        raise Fault("`replace` has no `with` after it")


def copy_sources(target):
    """Copies the sources to `target`. Unchanged files keep their modification time, so that they are not
    rebuilt."""
    wanted = set()
    for top in ("Sources", "Tests", "docs", "Package.swift"):
        source = ROOT / top
        for path in [source] if source.is_file() else source.rglob("*"):
            if not path.is_file():
                continue
            relative = path.relative_to(ROOT)
            wanted.add(relative)
            copy = target / relative
            data = path.read_bytes()
            if copy.is_file() and copy.read_bytes() == data:
                continue
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(data)
    for path in list(target.rglob("*")):
        relative = path.relative_to(target)
        if path.is_file() and relative.parts[0] in ("Sources", "Tests") and relative not in wanted:
            path.unlink()


def read_all(names=(), folder=FOLDER):
    """Reads the mutations of `folder` whose names contain one of `names` (all if it is empty). Returns them sorted by
    number, and an error message for each one that cannot be read."""
    found, faults = [], []
    for path in sorted(folder.glob("*.txt"), key=lambda path: int(path.name.partition("-")[0])):
        if names and not any(name in path.stem for name in names):
            continue
        try:
            found.append(Mutation(path))
        except FAULTS as fault:
            faults.append(f"{path.stem}: {fault}")
    return found, faults


def check(tree):
    """Checks that each mutation has a unique title and applies to the sources of `tree`. Returns the number of
    mutations, and the error messages."""
    found, faults = (one + other for one, other in zip(read_all(), read_all(folder=SERVER_FOLDER)))
    titles = {}
    for mutation in found:
        if mutation.title in titles:
            faults.append(f"{mutation.name}: {titles[mutation.title]} has the same title")
        titles[mutation.title] = mutation.name
        try:
            mutation.planted(tree)
        except FAULTS as fault:
            faults.append(f"{mutation.name}: {fault}")
    return len(found), faults
