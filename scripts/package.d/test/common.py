"""Paths, the log, commands and waiting, for all stages."""
import re
import shlex
import subprocess
import textwrap
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

ROOT = Path(__file__).resolve().parents[3]
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

Word = str | Path


class Failed(Exception):
    """A stage found a fault."""


def expect(condition: object, fault: str) -> None:
    if not condition:
        raise Failed(fault)


@dataclass
class Paths:
    dist: Path
    cache: Path

    @property
    def work(self) -> Path:
        """A directory that is empty when a stage begins."""
        return self.cache / "stage"

    def only(self, pattern: str) -> Path:
        files = list(self.dist.glob(pattern))
        expect(len(files) == 1, f"{self.dist} has {len(files)} files {pattern}, not one; run scripts/package")
        return files[0]

    @property
    def package(self) -> Path:
        return self.only("holdfast_*.deb")

    @property
    def version(self) -> str:
        return self.package.name.split("_")[1]


class Log:
    """The log of the running stage. Child processes append to it too."""

    file: TextIO

    def begin(self, path: Path) -> None:
        path.parent.mkdir(exist_ok=True)
        path.unlink(missing_ok=True)
        self.file = path.open("a")

    def write(self, text: str) -> None:
        print(text, file=self.file, flush=True)

    def command(self, words: tuple[Word, ...] | list[Word]) -> None:
        self.write(f"{time.strftime('%T')} $ {shlex.join(map(str, words))}")


log = Log()


def attempt(*words: Word, seconds: float = 300, cwd: Path | None = None, quiet: bool = False) -> subprocess.CompletedProcess[str]:
    """Runs a command, and logs it with its output. If `quiet`, only with its errors."""
    log.command(words)
    result = subprocess.run(
        words, cwd=cwd, timeout=seconds, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace"
    )
    log.write(f"{'' if quiet else result.stdout}{result.stderr}[exit code {result.returncode}]")
    return result


def run(*words: Word, seconds: float = 300, cwd: Path | None = None, quiet: bool = False) -> str:
    """Returns the standard output of a command that must succeed."""
    result = attempt(*words, seconds=seconds, cwd=cwd, quiet=quiet)
    last_line = (result.stderr.strip() or result.stdout.strip()).rpartition("\n")[2]
    expect(result.returncode == 0, f"'... {shlex.join(map(str, words[-4:]))}' exited with {result.returncode}: {last_line}")
    return result.stdout.strip()


def spawn(*words: Word) -> subprocess.Popen[bytes]:
    """Starts a command whose output goes to the log. Ctrl-C does not reach it: its owner stops it."""
    log.command(words)
    return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log.file, stderr=log.file, start_new_session=True)


def code(page: str, heading: str) -> list[str]:
    """Returns the blocks of code in a section of a page in docs/operations."""
    section = (ROOT / "docs/operations" / page).read_text().split(f"\n{heading}\n")[1].split("\n##")[0]
    return [textwrap.dedent(block) for block in re.findall(r"(?<=\n\n)(?: {4,}\S.*\n)+", section)]


def children(pid: int) -> list[int]:
    found = []
    for status in Path("/proc").glob("[0-9]*/status"):
        try:
            if f"\nPPid:\t{pid}\n" in status.read_text():
                found.append(int(status.parent.name))
        except OSError:
            continue  # The process has just ended.
    return found


def processes(command: bytes) -> list[Path]:
    """Returns the folders in /proc of the processes whose command line begins so."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if file.read_bytes().startswith(command):
                found.append(file.parent)
        except OSError:
            continue  # The process has just ended.
    return found


def wait_for(what: str, condition: Callable[[], object], seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        expect(time.monotonic() < deadline, f"waited {seconds} s in vain for {what}")
        time.sleep(0.25)
