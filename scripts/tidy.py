#!/usr/bin/env python3
"""Checks the source tree against the project's own rules, and prints one line for each violation.

In: the Swift files under Sources, Tests and docs/examples, and the code, log texts and test names that the
documentation quotes.
Out: `file:line: what is wrong`, then a count.
Exit code 1 when anything was found. `--self-test` runs the rules on examples that violate them, and fails
unless each is reported, so that a rule cannot stop working unnoticed.
"""
import functools
import json
import pathlib
import re
import subprocess
import sys
import tempfile

WIDTH = 100
FILE_LINES_MAX = 600
FUNCTION_LINES_MAX = 70

# A module may import its dependencies in Package.swift and, unless it is pure, these modules of the platform.
PLATFORM = {"Darwin", "FoundationEssentials", "Glibc", "Musl", "Synchronization"}
# Apple's platforms have no FoundationEssentials, and Hummingbird's interface uses HTTPTypes.
# A startup loads snapshots on the threads of Dispatch, which Swift's concurrency links in any case.
# Lookups of names, and the syncs of a followed backup, block such threads too.
MORE_IMPORTS = {
    "HoldfastClient": {"Foundation"},
    "HoldfastHummingbird": {"Foundation", "HTTPTypes"},
    "HoldfastTokens": {"Foundation", "FoundationNetworking"},
    "TextFiles": {"Foundation"},
    "LogStore": {"Dispatch"},
    "HoldfastLookup": {"Dispatch"},
    "HoldfastAdmin": {"Dispatch"},
}
WITHOUT_PLATFORM = {"Commands", "HoldfastWire", "PeerWire", "Secrets"}
PURE = {"Bytes", "RaftCore", "Fitness", "Keyspace", "StateMachine", "Replica", "Routing", "Requests", "NodeCore", "Checkers",
        "RaftInvariants", "StateInvariants", "Simulation"}
# word -> what to use instead, in pure modules
PURE_BANNED = {
    r"\bDate\(\)": "the time that the input carries",
    r"\b(ContinuousClock|SuspendingClock|DispatchTime)\b": "the time that the input carries",
    r"\.random\(|\.shuffled\(|SystemRandomNumberGenerator": "randomness that the input carries",
    r"\bUUID\(": "an id that the input carries",
    r"\bhashValue\b": "a hash of your own: Swift's is seeded per process",
    r"\b(async|await|Task)\b|\bactor [A-Z]": "plain calls: a pure module has no concurrency",
    r"\bDouble\b|\bFloat\b": "integers",
}
EVERYWHERE_BANNED = {
    r"\bTODO\b|\bFIXME\b|\bXXX\b": "an issue",
    r"catch\s*\{\s*\}": "a catch that handles, wraps or stops",
    r"\btry!": "a thrown error",
}
# In comments and texts: phrase -> plain English
PHRASES = {
    "anew": "again",
    "but for": "except",
    "for good": "permanently",
    "for want of": "without",
    "in the place of": "instead of",
    "lately": "recently",
    "whoever": "the node, client or caller that does it",
}
MODULE_BANNED = {
    "holdfast": {r"(?<!Swift\.)\bprint\(": "printOutput(), which keeps control characters from the terminal"},
}
# Levels below the floor are replayed, never served, so only these modules may name them and their rules.
REPLAYING = {"Keyspace", "StateMachine"}
REPLAY_RULES = "Sources/Core/Keyspace/ReplayRules.swift"
# The only files that may name a release, apart from the version of this one.
RELEASE_FILES = {"PreviousRelease.swift", "Release.swift"}
FUNCTION = re.compile(r"^(\s*)(?:@\w+(?:\([^)]*\))?\s+)*(?:[a-z]+(?:\([a-z]+\))?\s+)*(?:func\b|init[?(<])")


@functools.cache
def imports():
    """Returns what each module may import."""
    with tempfile.TemporaryDirectory() as scratch:
        command = ["swift", "package", "--scratch-path", scratch, "dump-package"]
        manifest = subprocess.run(command, cwd=pathlib.Path(__file__).parent.parent, stdout=subprocess.PIPE, check=True)
    allowed = {}
    for target in json.loads(manifest.stdout)["targets"]:
        name = target["name"]
        declared = {details[0] for dependency in target["dependencies"] for details in dependency.values()}
        platform = set() if name in PURE | WITHOUT_PLATFORM else PLATFORM
        allowed[name] = declared | platform | MORE_IMPORTS.get(name, set())
    return allowed


@functools.cache
def old_levels():
    """Returns the pattern for a use of a level below the floor, or of one of its rules."""
    names = "|".join(re.findall(r"static var (\w+): Self", (pathlib.Path(__file__).parent.parent / REPLAY_RULES).read_text()))
    return re.compile(rf"\.has\(\.({names})\)|[lL]evel\b(\.|[\s:<>=!?]+\.)({names})\b|ClusterLevel\(rawValue: \d")


def check_levels(parts, number, line):
    if parts[2] not in REPLAYING and parts[-1] != "ClusterLevel.swift" and old_levels().search(strip(line)):
        yield number, f"only {' and '.join(sorted(REPLAYING))} know levels below the floor"
    if parts[-1] not in RELEASE_FILES and re.search(r"(?<![\d.])0\.\d+\.0\b(?!\.\d)", line):
        yield number, "what is only for an earlier release belongs in PreviousRelease.swift"


def strip(line):
    """Returns the line without its comment and the contents of its strings. Approximate, but enough for word rules."""
    line = re.sub(r'"(?:\\.|[^"\\])*"', '""', line)
    return line.split("//", 1)[0]


def check(path, text):
    """Yields (line number, message) for each breach in one file."""
    parts = pathlib.PurePosixPath(path).parts
    lines = text.split("\n")
    module = parts[2] if parts[0] == "Sources" or parts[1] == "Tools" else None
    if module is not None and not lines[0].startswith("//"):
        yield 1, "a file opens with its design in a few lines of comment"
    if len(lines) - 1 > FILE_LINES_MAX:
        yield FILE_LINES_MAX, f"{len(lines) - 1} lines; at most {FILE_LINES_MAX}"
    for number, line in enumerate(lines, 1):
        if len(line) > WIDTH:
            yield number, f"{len(line)} columns; at most {WIDTH}"
        yield from check_words(module, number, line)
        if parts[0] == "Sources":
            yield from check_levels(parts, number, line)
    yield from check_functions(lines)


def check_words(module, number, line):
    code = strip(line)
    for pattern, instead in EVERYWHERE_BANNED.items():
        if re.search(pattern, line if "TODO" in pattern else code):
            yield number, f"/{pattern}/ is banned: use {instead}"
    for phrase, instead in PHRASES.items():
        if re.search(rf"\b{phrase}\b", line, re.IGNORECASE):
            yield number, f"«{phrase}» is hard to read: write «{instead}»"
    if module is None:
        return
    imported = re.match(r"\s*(?:@\w+(?:\(\w+\))?\s+)?(?:\w+\s+)?import\s+(?:\w+\s+)?(\w+)", code)
    if imported and imported[1] not in imports().get(module, set()):
        yield number, f"{module} may not import {imported[1]}"
    for pattern, instead in MODULE_BANNED.get(module, {}).items():
        if re.search(pattern, code):
            yield number, f"/{pattern}/ is banned in {module}: use {instead}"
    if module in PURE:
        for pattern, instead in PURE_BANNED.items():
            if re.search(pattern, code):
                yield number, f"/{pattern}/ is banned in pure modules: use {instead}"


def check_functions(lines):
    start = indent = None
    for number, line in enumerate(lines, 1):
        match = FUNCTION.match(line)
        if match and start is None:
            start, indent = number, match[1]
        if start is not None and (line == indent + "}" or (number == start and line.endswith("}"))):
            length = number - start + 1
            if length > FUNCTION_LINES_MAX:
                yield start, f"a function of {length} lines; at most {FUNCTION_LINES_MAX}"
            start = None


# Pages -> files that are compiled. Each Swift block of a page must also be in one of these files.
# scripts/package.d/test-library builds the manifest.
PAGE_TESTS = ("Tests/HoldfastClientTests/**/PageTests.swift",)
PAGES = {
    "README.md": PAGE_TESTS,
    "Sources/*/*/*.docc/*.md": PAGE_TESTS,
    "docs/guides/sockets.md": ("Tests/HoldfastClientTests/**/WhileAliveTests.swift",),
    "docs/guides/hummingbird.md": ("docs/examples/Devices/*.swift", "Tests/HoldfastHummingbirdTests/**/*.swift"),
}


def check_page(text, tests):
    """Yields (line number, message) for each block of Swift that is not in the tests."""
    squeezed = re.sub(r"\s+", " ", tests)
    for block in re.finditer(r"```swift\n(.*?)```", text, re.DOTALL):
        is_manifest = block[1].startswith("// swift-tools-version")
        if not is_manifest and re.sub(r"\s+", " ", block[1]).strip() not in squeezed:
            yield text.count("\n", 0, block.start()) + 1, "this code is not in a compiled file: see PAGES in scripts/tidy.py"


# The first table of LOG_PAGE must quote every warning and error that the LOGGING modules log, or its beginning.
LOG_PAGE = "docs/reference/log-messages.md"
LOGGING = {"ClusterStatus", "HoldfastServer", "HttpPort", "NodeStorage", "Transport", "holdfastd"}
TEXT = r'"((?:\\.|[^"\\])*)"'
LOG_CALL = re.compile(
    r"(?:logger\??\.error\(|\.(?:warning|critical)\(|\blog\(\s*\.(?:warning|error|critical),)"
    rf'[^"\[]*{TEXT}(?:\s*:\s*{TEXT})?'
)


def check_log(page, sources):
    """Yields the logged texts that the table lacks, and the texts of the table that no source has."""
    rows = re.search(r"(?:^\|.*\n)+", page, re.MULTILINE)[0].splitlines()
    quotes = [quote for row in rows for quote in re.findall(r"`(.+?)`", row.split("|")[1])]
    found = set()
    for path, text in sources.items():
        # Join the lines of each multi-line string.
        text = re.sub(r'"""\n\s*(.*)\n\s*"""', r'"\1"', re.sub(r"\\\n\s*", "", text))
        found.update(quote for quote in quotes if quote in text)
        for call in LOG_CALL.finditer(text) if path.split("/")[2] in LOGGING else ():
            for message in filter(None, call.groups()):
                fixed = message.split("\\(")[0]
                if fixed and not any(fixed.startswith(quote) for quote in quotes):
                    yield f"{path}: the table in {LOG_PAGE} lacks «{fixed}»"
    for quote in quotes:
        if quote not in found:
            yield f"{LOG_PAGE}: no source has «{quote}»"


# Each text in quotation marks on this page is the name of a test.
TEST_PAGE = "docs/reference/security-requirements.md"


def check_test_names(page, tests):
    """Yields the tests that the page names and that do not exist."""
    for name in re.findall(r'"([^"]+)"', page):
        if name not in tests:
            yield f"{TEST_PAGE}: no test «{name}»"


PLANTED = [
    ("Sources/Core/Replica/A.swift", "// x\nlet a = machine.level.has(.prices)\n", "below the floor"),
    ("Sources/Core/Replica/A.swift", "// x\nlet a = machine.level >= .third\n", "below the floor"),
    ("Sources/Tool/holdfast/A.swift", "// As in 0.4.0.\n", "earlier release"),
    ("Tests/ATests/A.swift", "// Begins anew.", "hard to read"),
    ("Sources/Core/RaftCore/A.swift", "// x\nimport Foundation\n", "may not import"),
    ("Sources/Core/RaftCore/A.swift", "// x\npackage import NIOCore\n", "may not import"),
    ("Sources/Core/RaftCore/A.swift", "let a = 1\n", "opens with its design"),
    ("Sources/Core/RaftCore/A.swift", "// x\nlet a = Int.random(in: 0..<2)\n", "randomness"),
    ("Sources/Core/RaftCore/A.swift", "// x\nfunc a() async {}\n", "no concurrency"),
    ("Sources/Core/RaftCore/A.swift", "// x\nlet a: Double = 0\n", "integers"),
    ("Sources/Core/RaftCore/A.swift", "// x\ndo {} catch {}\n", "catch"),
    ("Sources/Core/RaftCore/A.swift", "// x\n// TODO: later\n", "an issue"),
    ("Sources/Core/RaftCore/A.swift", "// x\nlet a = try! b()\n", "thrown error"),
    ("Sources/Core/RaftCore/A.swift", "// " + "x" * 100 + "\n", "columns"),
    ("Sources/Core/RaftCore/A.swift", "// x\n" * 601, "lines; at most"),
    ("Sources/Tool/holdfast/A.swift", "// x\nprint(session.agent)\n", "use printOutput()"),
    ("Tests/RaftCoreTests/A.swift", "    func a() {\n" + "\n" * 70 + "    }\n", "a function of"),
]


def self_test():
    for path, text, wanted in PLANTED:
        found = [message for _, message in check(path, text)]
        if not any(wanted in message for message in found):
            sys.exit(f"tidy: the rule «{wanted}» did not report its example; found {found}")
    if not list(check_page("```swift\nlet a = 1\n```", "let a = 2")):
        sys.exit("tidy: code of a page that no test has was not seen")
    source = {"Sources/Shared/Transport/A.swift": 'logger.warning(\n    """\n    a \\\n    b\n    """\n)'}
    if len(list(check_log("| `a c` | x |\n", source))) != 2 or list(check_log("| `a b` | x |\n", source)):
        sys.exit(f"tidy: {LOG_PAGE} and the log texts of the sources were not compared")
    if len(list(check_test_names('"a" "b"', '@Test("a")'))) != 1:
        sys.exit(f"tidy: a test that {TEST_PAGE} names and that does not exist was not seen")
    clean = "// x\npackage struct A {\n    func a() {\n    }\n}\n"
    if list(check("Sources/Core/RaftCore/A.swift", clean)):
        sys.exit("tidy: a clean file was reported")
    print(f"tidy: {len(PLANTED) + 4} example breaches, all reported")


def main():
    if "--self-test" in sys.argv:
        return self_test()
    root = pathlib.Path(__file__).resolve().parent.parent
    files = sorted(p for top in ("Sources", "Tests", "docs/examples") for p in (root / top).rglob("*.swift"))
    breaches = 0
    texts = {file.relative_to(root).as_posix(): file.read_text() for file in files}
    for path, text in texts.items():
        for number, message in check(path, text):
            print(f"{path}:{number}: {message}")
            breaches += 1
    sources = {path: text for path, text in texts.items() if path.startswith("Sources/")}
    all_tests = "\n".join(text for path, text in texts.items() if path.startswith("Tests/"))
    for message in (
        *check_log((root / LOG_PAGE).read_text(), sources),
        *check_test_names((root / TEST_PAGE).read_text(), all_tests),
    ):
        print(message)
        breaches += 1
    pages = {page: compiled for pattern, compiled in PAGES.items() for page in sorted(root.glob(pattern))}
    for page, compiled in pages.items():
        tests = "\n".join(file.read_text() for pattern in compiled for file in root.glob(pattern))
        for number, message in check_page(page.read_text(), tests):
            print(f"{page.relative_to(root).as_posix()}:{number}: {message}")
            breaches += 1
    modules = {p.name for p in root.glob("Sources/*/*") if any(p.glob("*.swift"))}
    for module in sorted(modules - set(imports())):
        print(f"{module}: not in Package.swift")
        breaches += 1
    print(f"tidy: {len(files)} files and {len(pages)} pages, {breaches} breaches")
    if not files or breaches:
        sys.exit(1)


main()
