"""Runs the command lines of the pages in a runbook's folder, and records them in `commands.txt`.

Placeholders such as CONFIG and FILE are real file names there. The caller replaces other words, such as a node's name.
"""
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

from pages import Failed

# Only ends a runbook that hangs.
WAIT_SECONDS = 300
# A line that a page gains must not change this machine by mistake.
PROGRAMS = {"holdfast", "holdfastd", "redis-cli", "kill", "sed", "openssl", "grep", "head", "rclone", "weed"}
MACHINE_PATH = re.compile(r"(?<![\w.])/(dev|etc|home|opt|root|run|srv|usr|var)\b")
Result = TypeVar("Result")


def expect(condition: object, promise: str) -> None:
    if not condition:
        raise Failed(f"expected: {promise}")


def wait(condition: Callable[[], Result | None], promise: str) -> Result:
    """Returns the first true result. A node that refuses or does not answer counts as false."""
    end, cause = time.monotonic() + WAIT_SECONDS, ""
    while time.monotonic() < end:
        try:
            if result := condition():
                return result
        except OSError as error:
            cause = f" ({error})"
        time.sleep(0.2)
    raise Failed(f"expected within {WAIT_SECONDS} s: {promise}{cause}")


class Shell:
    def __init__(self, folder: pathlib.Path, programs: pathlib.Path) -> None:
        self.folder, self.programs = folder, programs
        self.used: set[str] = set()

    def record(self, text: str) -> None:
        with open(self.folder / "commands.txt", "a") as file:
            file.write(text)

    def use(self, line: str, **words: object) -> str:
        """Marks a line of a page as used, and returns it with these whole words replaced."""
        self.used.add(line)
        return re.sub(r"[\w.]+", lambda word: str(words.get(word[0], word[0])), line)

    def command(self, line: str, programs: pathlib.Path) -> list[str]:
        line = line.removeprefix("sudo ")
        if MACHINE_PATH.search(line) or any(part.split()[0] not in PROGRAMS for part in re.split(r"[;&|]+", line)):
            raise Failed(f"'{line}' may act outside of the test; let its runbook translate it")
        self.record(f"$ {line}\n")
        # HOLDFAST_CONFIG keeps a command without --config away from /etc/holdfast.
        variables = [f"PATH={programs}:{os.environ['PATH']}", "HOLDFAST_CONFIG=CONFIG", "SWIFT_BACKTRACE=enable=no"]
        variables += ["RCLONE_CONFIG=rclone.conf", f"TMPDIR={self.folder}"]
        return ["env", "-i", "-C", str(self.folder), *variables, "bash", "--norc", "-o", "pipefail", "-c", line]

    def attempt(self, line: str, typed: str = "") -> subprocess.CompletedProcess[str]:
        command = self.command(self.use(line), self.programs)
        done = subprocess.run(command, input=typed, capture_output=True, text=True, timeout=2 * WAIT_SECONDS)
        self.record(f"{done.stdout}{done.stderr}[exit code {done.returncode}]\n")
        return done

    def run(self, line: str, flags: str = "", **words: object) -> str:
        """Returns the output of a line that must exit with 0. `flags` are those that the page's sentences add."""
        line = f"{self.use(line, **words)} {flags}".strip()
        done = self.attempt(line)
        if done.returncode != 0:
            raise Failed(f"'{line}' exited with {done.returncode}: {(done.stdout + done.stderr)[-600:].strip()}")
        return done.stdout

    def repeat(self, line: str) -> None:
        wait(lambda: self.attempt(line).returncode == 0, f"'{line}' exits with 0")

    def start(self, line: str, log: pathlib.Path, programs: pathlib.Path, limits: str = "") -> subprocess.Popen[bytes]:
        """Starts a line in the background. `limits` are flags of prlimit."""
        *shell, line = self.command(self.use(line), programs)
        with open(log, "ab") as file:
            # Each arena of glibc's allocator, which a release from git has, takes 64 MiB of a limited address space.
            command = ["prlimit", "--core=0", *limits.split(), *shell, f"export MALLOC_ARENA_MAX=1; exec {line}"]
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
