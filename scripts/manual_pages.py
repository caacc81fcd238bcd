"""The hook of mkdocs.yml: turns the pages, which are written for GitHub, into a site.

The site has the README and all that its links lead to. A linked source file or folder gets a page of its own, so no
link needs the repository. The menu follows the manual's index.
"""
import json
import logging
import pathlib
import posixpath
import re
import subprocess
import sys
from typing import Any
from urllib.parse import unquote

from mkdocs.exceptions import PluginError  # type: ignore[import]
from mkdocs.structure.files import File, Files  # type: ignore[import]

sys.path.insert(0, str(pathlib.Path(__file__).parent))
from check_pages import CODE_SPAN, INDEX, LINK, LIST_ITEM, links, without_code_blocks

ROOT = pathlib.Path(__file__).resolve().parent.parent
ASSETS = (".png", ".svg", ".css")
TITLED_LINK = re.compile(r"\[([^]]+)" + LINK.pattern)
# The Markdown of each page, by its name in the site.
pages: dict[str, str] = {}
# Otherwise mkdocs lists each page that is not in the menu.
logging.getLogger("mkdocs").setLevel(logging.WARNING)


def site_name(path: str) -> str:
    return path if path.endswith((".md", *ASSETS)) else f"{path}.md"


def markdown(path: str) -> str:
    """Returns the page for a path of the repository."""
    file = ROOT / path
    if file.is_dir():
        # Only what git tracks: the manual lets people create keys and passwords in such folders.
        tracked = subprocess.run(["git", "ls-files"], cwd=file, capture_output=True, text=True, check=False).stdout
        names = sorted({line.split("/")[0] for line in tracked.splitlines() if not line.startswith(".")})
        return f"# {path}\n\n" + "".join(f"- [{name}]({file.name}/{name})\n" for name in names)
    text = file.read_text()
    if file.suffix != ".md":
        return f"# {path}\n\n`````{file.suffix[1:]}\n{text}`````\n"
    return re.sub(r"<doc:(\w+)>", lambda link: f"[{title(file.with_stem(link[1]))}]({link[1]}.md)", text)


def title(file: pathlib.Path) -> str:
    return file.read_text().split("\n")[0].lstrip("# ")


def relinked(path: str, line: str) -> str:
    """Lets the links of a line lead to the site's pages."""
    folder = posixpath.dirname(path) or "."

    def renamed(link: re.Match[str]) -> str:
        target, mark, anchor = link[1].partition("#")
        joined = posixpath.normpath(posixpath.join(folder, target))
        is_local = target and (ROOT / joined).exists()
        return f"]({posixpath.relpath(site_name(joined), folder)}{mark}{anchor})" if is_local else link[0]

    return LINK.sub(renamed, line)


def converted(path: str, text: str) -> str:
    """Translates GitHub's Markdown to Python-Markdown's, in which the contents of a list item have four spaces."""
    prose, margins, lines = dict(without_code_blocks(text)), [0], [""]
    is_loose = False  # whether an empty line has followed the last item
    for number, line in enumerate(text.split("\n"), 1):
        depth = len(margins)
        while line and len(line) - len(line.lstrip()) < margins[-1]:
            margins.pop()
        item = LIST_ITEM.match(line) if number in prose else None
        if item and lines[-1] and len(margins) == depth and item[0].strip() not in ("-", "*", "1."):
            # A sentence that ends with a number was wrapped before it.
            line, item = line.replace(".", "\\.", 1), None
        if number in prose:
            # In a table, GitHub needs a backslash before a bar even within code.
            line = CODE_SPAN.sub(lambda code: code[0].replace("\\|", "|"), relinked(path, line))
        lines += [""] * bool(item and is_loose) + [line and "    " * (len(margins) - 1) + line[margins[-1]:]]
        is_loose = not item and (is_loose or not line)
        margins += [item.end()] if item else []
    return "\n".join(lines[1:])


def menu() -> list[Any]:
    """Returns a tab for each section of the index, with the pages that it links to."""
    start = ["README.md", INDEX, "SECURITY.md", "CHANGELOG.md", "CONTRIBUTING.md"]
    listed = set(start)

    def entries(path: str, text: str) -> list[dict[str, str]]:
        found = []
        for name, link in TITLED_LINK.findall(text):
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), link))
            if target.endswith(".md") and target not in listed:
                listed.add(target)
                found.append({name[0].upper() + name[1:]: target})
        return found

    sections = [text.split("\n", 1) for text in (ROOT / INDEX).read_text().split("\n## ")[1:]]
    return [{"Start": start}, *({heading: entries(INDEX, text)} for heading, text in sections)]


def on_files(files: Any, config: Any) -> Any:
    pages.clear()
    waiting, found = ["README.md", *config["extra_css"]], set()
    while waiting:
        path = waiting.pop()
        if path not in found and not path.endswith(ASSETS):
            text = markdown(path)
            pages[site_name(path)] = converted(path, text)
            for line, target, _ in links(path, text):
                if not (ROOT / target).exists():
                    raise PluginError(f"{path}:{line}: a link to {target}, which does not exist")
                waiting.append(target)
        found.add(path)
    config["nav"] = menu()
    theme = [file for file in files if not file.abs_src_path.startswith(config["docs_dir"])]
    return Files(theme + [File(site_name(path), str(ROOT), config["site_dir"], False) for path in sorted(found)])


def on_page_read_source(page: Any, config: Any) -> str:
    return pages[page.file.src_uri]


def is_searched(location: str) -> bool:
    """Leaves out the pages that would outrank the guides, because Debian's theme cannot give a page less weight.

    These are the source files, and the decisions. The search still finds a decision by its title, in their index.
    """
    path = unquote(location.split("#")[0]).removesuffix(".html")
    # The page of a source file or folder is PATH.html.
    return not (ROOT / path).exists() and not re.match(r"docs/decisions/\d", path)


def on_post_build(config: Any) -> None:
    file = pathlib.Path(config["site_dir"], "search/search_index.json")
    index = json.loads(file.read_text())
    index["docs"] = [entry for entry in index["docs"] if is_searched(entry["location"])]
    file.write_text(json.dumps(index))
