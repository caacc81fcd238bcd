#!/usr/bin/env python3
"""Checks the manual: its width, its links, its index, and that its reference is complete.

In: the text files of the repository.
Out: `file:line: what is wrong`, then a count. Exit code 1 if anything was found.
`--self-test` breaks each rule in a small example, and fails unless that is reported.
"""
import os
import pathlib
import posixpath
import re
import sys
from collections.abc import Iterator

Files = dict[str, str]  # path from the root -> text

WIDTH = 100
INDEX = "docs/README.md"
DECISIONS = "docs/decisions/README.md"
COMMANDS = "docs/reference/commands.md"
ERRORS = "docs/reference/errors.md"
METRICS = "docs/reference/metrics.md"
TOOL = "docs/reference/tool.md"

LINK = re.compile(r"\]\(([^)\s]+)\)")
CODE_SPAN = re.compile(r"`[^`]*`")
LIST_ITEM = re.compile(r" *(?:[-*]|\d+\.) ")
METRIC = re.compile(r'\b(?:gauge|counter|histogram|family)\(\s*"([a-z]+_[a-z0-9_]+)"')
COMMAND = re.compile(r"\bstruct (\w+): (?:\w+, )*(?:Async)?ParsableCommand\b")
# A string that begins with a word in capitals, followed by a sentence or an interpolation.
ERROR_TEXT = re.compile(r'(?:"""\n\s*|(?<![\w"])")-?([A-Z]{3,}) (?![A-Z]+\b)[^\s"]')
# Words that begin such a string, but no error reply.
NOT_ERRORS = {"AFTER", "CPU", "DATABASES", "FAILED", "HTTP", "MAXMEMORY", "PRAGMA", "REVISION", "SLOT", "TLS", "UPDATE"}


def is_page(path: str) -> bool:
    return path.endswith(".md") and (path.startswith("docs/") or "/" not in path)


def without_code_blocks(text: str) -> Iterator[tuple[int, str]]:
    """Yields the numbered lines that are neither fenced nor indented as code."""
    is_fenced = False
    margin = 0  # of the text of the current list item
    for number, line in enumerate(text.split("\n"), 1):
        indent = len(line) - len(line.lstrip())
        if line.lstrip().startswith("```"):
            is_fenced = not is_fenced
        elif line and not is_fenced and indent < margin + 4:
            item = LIST_ITEM.match(line)
            margin = item.end() if item else min(margin, indent)
            yield number, line


def anchors(text: str) -> set[str]:
    """Returns the anchors that GitHub gives the headings."""
    found: set[str] = set()
    for _, line in without_code_blocks(text):
        if line.startswith("#"):
            name = re.sub(r"[^\w -]", "", LINK.sub("", line).lstrip("# ").lower()).replace(" ", "-")
            anchor, count = name, 0
            while anchor in found:
                count += 1
                anchor = f"{name}-{count}"
            found.add(anchor)
    return found


def links(path: str, text: str) -> Iterator[tuple[int, str, str]]:
    """Yields the line, the path from the root and the anchor of each relative link."""
    for number, line in without_code_blocks(text):
        for link in LINK.findall(CODE_SPAN.sub("", line)):
            if not re.match(r"[a-z]+:", link):
                target, _, anchor = link.partition("#")
                joined = posixpath.join(posixpath.dirname(path), target)
                yield number, posixpath.normpath(joined) if target else path, anchor


def check_pages(files: Files) -> Iterator[str]:
    folders = {str(folder) for path in files for folder in pathlib.PurePosixPath(path).parents}
    indexed = {INDEX} | {target for index in (INDEX, DECISIONS) for _, target, _ in links(index, files.get(index, ""))}
    for path in filter(is_page, files):
        if path.startswith("docs/") and path not in indexed:
            yield f"{path}:1: not in {INDEX} or {DECISIONS}"
        for number, line in without_code_blocks(files[path]):
            width = len(LINK.sub("]", line))
            if width > WIDTH and not line.lstrip().startswith("|"):
                yield f"{path}:{number}: {width} columns; at most {WIDTH}"
        for number, target, anchor in links(path, files[path]):
            if target not in files and target not in folders:
                yield f"{path}:{number}: a link to {target}, which does not exist"
            elif anchor and is_page(target) and anchor not in anchors(files[target]):
                yield f"{path}:{number}: {target} has no heading #{anchor}"


def check_named_pages(files: Files) -> Iterator[str]:
    for path, text in files.items():
        for number, line in enumerate(text.split("\n"), 1) if "docs/" in text else ():
            for named in re.findall(r"\bdocs/[\w./-]+\.md\b", re.sub(r"https?://\S+", "", line)):
                if named not in files:
                    yield f"{path}:{number}: names {named}, which does not exist"


def error_words(source: str, commands: str) -> set[str]:
    """Returns the first words of the source's error replies. The syntax of a command looks like one."""
    return set(ERROR_TEXT.findall(source)) - NOT_ERRORS - set(re.findall(r"^- `([A-Z]+)", commands, re.MULTILINE))


def tool_commands(sources: list[str]) -> list[str]:
    """Returns the commands of `holdfast` that have no subcommands, such as `keys new`."""
    declared: dict[str, tuple[str, list[str]]] = {}
    for source in sources:
        parts = COMMAND.split(source)
        for name, body in zip(parts[1::2], parts[2::2], strict=True):
            given = re.search(r'commandName: "([^"]+)"', body)
            derived = re.sub(r"(?<=.)(?=[A-Z])", "-", name).lower()
            listed = re.search(r"subcommands: \[(.*?)\]", body, re.DOTALL)
            children = re.findall(r"(\w+)\.self", listed[1]) if listed else []
            declared[name] = given[1] if given else derived, children

    def below(children: list[str]) -> list[str]:
        return [
            f"{word} {rest}".strip()
            for word, grandchildren in (declared[child] for child in children)
            for rest in below(grandchildren) or [""]
        ]

    return below([child for word, children in declared.values() if word == "holdfast" for child in children])


def check_reference(files: Files) -> Iterator[str]:
    sources = [
        re.sub(r"(?m)^\s*//.*", "", text)
        for path, text in files.items()
        if path.startswith("Sources/") and path.endswith(".swift")
    ]
    for page, kind, names in (
        (ERRORS, "error", {word for source in sources for word in error_words(source, files.get(COMMANDS, ""))}),
        (METRICS, "metric", {name for source in sources for name in METRIC.findall(source)}),
        (TOOL, "command", set(tool_commands(sources))),
    ):
        if not names:
            yield f"{page}:1: found no {kind} in Sources; adapt scripts/check_pages.py"
        first_cells = " ".join(re.findall(r"(?m)^\| (.*?) \|", files[page]))
        for name in sorted(names):
            if not re.search(rf"`{re.escape(name)}[` {{]", first_cells):
                yield f"{page}:1: no row for the {kind} «{name}»"


def check(files: Files) -> list[str]:
    return [*check_pages(files), *check_named_pages(files), *check_reference(files)]


def self_test() -> None:
    long = "word " * 21
    source = "Sources/A/B/C.swift"
    clean = {
        INDEX: "# A `b`\n[1](reference/errors.md) [2](reference/metrics.md) [3](reference/tool.md)\n"
        f"[4](#a-b) [5](reference)\n\n    {long}\n\n| {long} |\n```\n{long}\n```\n",
        ERRORS: "| `ERR` | x |\n",
        METRICS: "| `a_b{c}` | x |\n",
        TOOL: "| `can-stop NODE` | x |\n",
        source: 'error("ERR no"); gauge("a_b")\nstruct CanStop: ParsableCommand {}\n'
        "struct Holdfast: ParsableCommand { subcommands: [CanStop.self] }\n",
    }
    absent = INDEX.replace("README", "absent")
    subcommand = "struct New: ParsableCommand {}\nstruct CanStop: ParsableCommand { subcommands: [New.self] }"
    breaches = [
        (INDEX, long, "columns"),
        (INDEX, f"- a\n  - b\n    {long}", "columns"),
        (INDEX, "[a](b.md)", "does not exist"),
        (INDEX, "[a](reference/tool.md#b)", "no heading"),
        (absent, "# A", "not in"),
        (source, f"// See {absent}.", "names"),
        (source, 'error("NEW \\(a)")', "error «NEW»"),
        (source, 'let a = """\n    NEW text\n    """', "error «NEW»"),
        (source, 'counter(\n    "a_c")', "metric «a_c»"),
        (source, subcommand, "command «can-stop new»"),
    ]
    if found := check(clean):
        sys.exit(f"pages: a clean example was reported: {found}")
    for path, added, wanted in breaches:
        found = check(clean | {path: clean.get(path, "") + added})
        if not any(wanted in message for message in found):
            sys.exit(f"pages: the rule «{wanted}» did not report its example; found {found}")
    print(f"pages: {len(breaches)} example breaches, all reported")


def read(root: pathlib.Path) -> Files:
    """Reads all files except those of builds, packages and git."""
    files = {}
    for folder, folders, names in os.walk(root):
        folders[:] = sorted(
            name for name in folders if name == ".ci" or not (name.startswith((".", "__")) or name == "dist")
        )
        for file in (pathlib.Path(folder, name) for name in sorted(names)):
            if file.is_file():
                files[file.relative_to(root).as_posix()] = file.read_text("utf-8", errors="replace")
    return files


def main() -> None:
    if "--self-test" in sys.argv:
        self_test()
        return
    files = read(pathlib.Path(__file__).resolve().parent.parent)
    breaches = check(files)
    for breach in breaches:
        print(breach)
    print(f"pages: {sum(map(is_page, files))} pages, {len(breaches)} breaches")
    sys.exit(1 if breaches else 0)


if __name__ == "__main__":
    main()
