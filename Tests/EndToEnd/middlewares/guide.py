"""Reads the settings, the rules and the tables of results from the guides."""
import pathlib
import re
import shlex

from harness import ROOT, Failed

RECIPE = "guides/log-out-everywhere"


def page(name: str = "guides/middlewares") -> str:
    return (ROOT / f"docs/{name}.md").read_text()


def under(heading: str, pattern: str, text: str) -> str:
    """Returns the pattern's group at its first match between this heading and the next."""
    match = re.search(rf"(?ms)^#+ {re.escape(heading)}\n(?:(?!^#).)*?{pattern}", text)
    if not match:
        raise Failed(f"the guide has nothing like {pattern} under the heading '{heading}'")
    return match[1]


def code(heading: str, name: str = "guides/middlewares") -> str:
    return under(heading, r"^```\w*\n(.*?)^```", page(name))


def save_session_engine(folder: pathlib.Path) -> None:
    """Saves the module that Django's settings name."""
    (folder / "strict_sessions.py").write_text(code("The session engine"))


def rule(heading: str) -> list[str]:
    """Returns the arguments of the command that adds a middleware's rule."""
    return shlex.split(under(heading, r"^    holdfast (session-keys add [^\n]*)", page()))


def cell(name: str, column: str) -> str:
    """Returns a result from the row that has `name` in its first cell, without the reason that may follow a colon."""
    for table in re.findall(r"(?m)(?:^\|.*\n)+", page()):
        head, *rows = ([text.strip() for text in line.split("|")[1:]] for line in table.splitlines())
        for row in rows:
            if column in head and f"`{name}`" in row[0]:
                return row[head.index(column)].split(":")[0].strip("*")
    raise Failed(f"the guide's column '{column}' has no row for `{name}`")
