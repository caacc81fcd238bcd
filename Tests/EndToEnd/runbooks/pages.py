"""Reads the code of docs/operations, and knows which runbook runs each section."""
import dataclasses
import inspect
import pathlib
import re
from collections.abc import Callable, Iterator

from check_pages import CODE_SPAN, without_code_blocks

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGES = ROOT / "docs/operations"
Steps = Callable[..., None]

# Pages whose code is not run here, and why.
EXCLUDED = {
    "audit": "its commands only read a cluster, and write to the machine's logs",
    "backup#Restore": "needs machines with systemd: scripts/package --test disaster runs its commands",
    "backup#Set it up": "needs machines with systemd: see scripts/package --test disaster",
    "containers": "needs an image and a container runtime: see scripts/package --test",
    "erasure": "needs unencrypted disks to search: scripts/prove places runs its commands",
    "install": "needs machines with apt and systemd: see scripts/package --test",
    "kubernetes": "needs kubelets: scripts/package --test kubernetes follows its steps",
    "monitoring#Prometheus": "configures Prometheus, not a cluster",
}


class Failed(Exception):
    """A step does not work as its page says."""


def read_code() -> dict[str, list[str]]:
    """Returns the lines of code of each section: `page#Heading`, or `page` before the first subheading."""
    sections: dict[str, list[str]] = {}
    for path in sorted(PAGES.glob("*.md")):
        text, section = path.read_text(), path.stem
        prose = dict(without_code_blocks(text))
        for number, line in enumerate(map(str.strip, text.split("\n")), 1):
            if number in prose and line.startswith("##"):
                section = f"{path.stem}#{line.lstrip('# ')}"
            elif number not in prose and line and not line.startswith("```"):
                sections.setdefault(section, []).append(re.sub(r"\s+# .*", "", line))
    return sections


CODE = read_code()


def inline(page: str, part: str) -> str:
    """Returns the first code within the sentences of a page that contains `part`."""
    prose = " ".join(line.strip() for _, line in without_code_blocks((PAGES / f"{page}.md").read_text()))
    for span in CODE_SPAN.findall(prose):
        if part in span:
            return span.strip("`")
    raise Failed(f"{page}.md no longer has `{part}`")


@dataclasses.dataclass
class Runbook:
    steps: Steps
    sections: tuple[str, ...]

    @property
    def page(self) -> str:
        return self.sections[0].split("#")[0]

    @property
    def name(self) -> str:
        return f"{self.page}.{self.steps.__name__}"

    @property
    def lines(self) -> list[str]:
        return [line for section in self.sections for line in CODE.get(section, [])]


RUNBOOKS: list[Runbook] = []


def runbook(*sections: str) -> Callable[[Steps], Steps]:
    """Registers a function. It gets a cluster, then each line of code of these sections, and must use them all."""
    def register(steps: Steps) -> Steps:
        RUNBOOKS.append(Runbook(steps, sections))
        return steps

    return register


def gaps() -> Iterator[str]:
    """Yields the differences between the pages and the runbooks."""
    covered = {section for book in RUNBOOKS for section in book.sections}
    for section, lines in CODE.items():
        if section not in covered and not EXCLUDED.keys() & {section, section.split("#")[0]}:
            yield f"docs/operations: {section}: nothing runs '{lines[0]}'; add a runbook, or a reason to EXCLUDED"
    for section in EXCLUDED.keys() - CODE.keys() - {each.split("#")[0] for each in CODE}:
        yield f"docs/operations: {section} has no code; remove it from EXCLUDED"
    for book in RUNBOOKS:
        try:
            inspect.signature(book.steps).bind("cluster", *book.lines)
        except TypeError as error:
            yield f"{inspect.getfile(book.steps)}: {book.name} does not fit the {len(book.lines)} lines of its sections: {error}"
