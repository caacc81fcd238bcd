"""One node: its address, its files, and the status that it reports."""
import pathlib
import re

from common import HAS_NETWORK, STANDALONE_PORT
from harness import is_listening
from resp import Connection


class Node:
    def __init__(self, number, folder, programs):
        self.number, self.name = number, f"n{number}"
        self.zone = "cab"[number % 3]
        self.host = f"10.77.0.{number}" if HAS_NETWORK else f"127.77.0.{number}"
        self.data, self.log, self.space = (folder / f"{self.name}{end}" for end in ("", ".log", ".space"))
        # The directory of the holdfastd that the next start uses.
        self.programs = programs
        self.process = None
        self.is_paused = False
        # Exit codes that a fault explains, such as 74 after a disk error.
        self.may_end_with = set()

    @property
    def is_up(self):
        return self.process is not None and self.process.poll() is None

    def memory(self, field):
        """Returns a size that the kernel reports for the process, such as `VmRSS`, in bytes."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(rf"{field}:\s*(\d+) kB", status)[1]) << 10

    def ask(self, *words, timeout=1):
        connection = Connection(STANDALONE_PORT, self.host, timeout)
        try:
            return connection.ask(*words)
        finally:
            connection.close()

    def is_listening(self):
        """Whether the node accepts connections. One that waits to join does, but knows no users yet."""
        return is_listening(STANDALONE_PORT, self.host)

    def info(self):
        """INFO as a dictionary; empty if the node does not answer."""
        if not self.is_up or self.is_paused:
            return {}
        try:
            lines = self.ask("INFO", "holdfast").splitlines()
        except OSError:
            return {}
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def groups(self):
        """The status of each group: role, term, leader, commit, applied, last."""
        lines = [text for name, text in self.info().items() if re.fullmatch(r"group\d+", name)]
        return [dict(re.findall(r"([\w-]+)=([^, ]*)", line)) for line in lines]

    def stored(self):
        """How many entries the logs of the node ever had."""
        return sum(int(group["last"]) for group in self.groups())
