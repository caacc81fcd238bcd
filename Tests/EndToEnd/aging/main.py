"""The months of scripts/prove aging."""
import argparse
import os
import pathlib
import random
import re
import sys
import tempfile
from typing import Any

import harness
from harness import Failed, expect
from resp import Connection, Refused, fields

MIB, DAY = 1 << 20, 86_400
LIMIT = 256 * MIB
GUESTS, MEMBERS = 100_000, 300
# With the guests, live data stays just below 70 % of the limit.
KEY_BYTES = 152 * MIB
SIZES = (1_100, 1_600, 2_300, 3_400, 9_000, 30_000, 200_000, 12_000, 5_000)
NOISE = os.urandom(4 * MIB)


class Year:
    def __init__(self, nodes: harness.Nodes, port: int, clock: str) -> None:
        self.nodes, self.port, self.clock = nodes, port, clock
        self.random = random.Random(1)
        # Members as (first id, latest id), some ended ids, and the size of each key.
        self.members: list[tuple[str, str]] = []
        self.ended: list[str] = []
        self.keys: dict[str, int] = {}
        self.client: Connection
        self.releases = self.peak = self.live = self.trimmed = 0

    def send(self, commands: list[Any], batch: int = 500) -> list[Any]:
        try:
            return [reply for at in range(0, len(commands), batch) for reply in self.client.ask_all(commands[at:at + batch])]
        except Refused as error:
            raise Failed(f"{error}; {self.memory()}") from None

    def memory(self) -> dict[str, int]:
        asker = Connection(self.port)
        text = asker.ask("INFO", "memory", "stats")
        asker.close()
        return {name: int(value) for name, value in re.findall(r"(?m)^(?:used_memory_|(?=trimmed))(\w+):(\d+)", text)}

    def check_memory(self) -> None:
        for name, child in self.nodes.children.items():
            self.nodes.expect_running(name)
            peak = int(re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{child.pid}/status").read_text())[0]) << 10
            expect(peak < 2 * LIMIT, f"{name} has needed {peak // MIB} MiB")
            self.peak = max(self.peak, peak)
        parts = self.memory()
        self.live = max(self.live, parts["sessions"] + parts["keys"])

    def log_in(self, kind: str, count: int) -> list[str]:
        names = [self.random.randbytes(8).hex() for _ in range(count)]
        replies = self.send([("SESSION", "CREATE", name, "POLICY", kind, "DEVICE-ID", name * 2) for name in names])
        return [fields(reply)["id"] for reply in replies]

    def release(self) -> None:
        """The application's sessions get another size. One in six of the old ones stays."""
        size = SIZES[self.releases % len(SIZES)]
        self.releases += 1
        kept = {key: length for key, length in self.keys.items() if self.random.randrange(6) == 0}
        gone = [key for key in self.keys if key not in kept]
        self.send([("DEL", *gone[at:at + 500]) for at in range(0, len(gone), 500)], 1)
        new = [f"s:{self.releases}:{number}" for number in range((KEY_BYTES - sum(kept.values())) // (size + 110))]
        starts = (self.random.randrange(len(NOISE) - size) for _ in new)
        self.send([("SET", key, NOISE[at:at + size]) for key, at in zip(new, starts, strict=True)], min(500, 8 * MIB // size))
        self.keys = kept | dict.fromkeys(new, size + 110)

    def visit(self) -> None:
        """Members rotate their ids, and some log out with the id of their login, months ago."""
        self.members += [(first, first) for first in self.log_in("member", MEMBERS)]
        for _ in range(5):
            replies = self.send([("SESSION", "ROTATE", latest) for _, latest in self.members])
            self.members = [(first, fields(reply)["id"]) for (first, _), reply in zip(self.members, replies, strict=True)]
        self.random.shuffle(self.members)
        leaving, self.members = self.members[:MEMBERS // 2], self.members[MEMBERS // 2:]
        self.send([("SESSION", "REVOKE", first) for first, _ in leaving])
        self.ended += [each for member in leaving for each in member]

    def statuses(self, ids: list[str]) -> set[str]:
        return {fields(reply)["status"] for reply in self.send([("SESSION", "VALIDATE", each) for each in ids])}

    def is_whole(self) -> bool:
        try:
            self.nodes.tool("can-stop n1")
        except Failed:
            return False
        return True

    def month(self, number: int) -> None:
        later = f"CLOCK_FAULT_SECONDS={number * 31 * DAY}"
        program = ("env", f"LD_PRELOAD={self.clock}", later, self.nodes.binaries / "holdfastd")
        self.nodes.start(*program)
        self.client, operator = Connection(self.port), Connection(self.nodes.cluster_ports["n1"])
        if number == 0:
            for name, idle in ("guest", 1_800), ("member", 90 * DAY):
                operator.ask("HOLDFAST", "POLICY", "SET", name, "IDLE", idle, "TTL", 730 * DAY)
        self.release()
        guests = self.log_in("guest", GUESTS)
        self.visit()
        self.check_memory()
        operator.ask("HOLDFAST", "POLICY", "END", "guest")
        self.ended += guests[::100]
        victim = ("n2", "n3")[number % 2]
        self.nodes.crash(victim)
        self.release()
        self.nodes.spawn(victim, *program)
        self.release()
        self.nodes.tool("backup", "monthly")
        (self.nodes.work / "monthly").unlink()
        self.nodes.wait(self.is_whole, f"{victim} has not caught up")
        expect("valid" not in self.statuses(self.ended), "an ended session is valid")
        expect(self.statuses([latest for _, latest in self.members]) == {"valid"}, "a member was logged out")
        expect(self.client.ask("DBSIZE") == len(self.keys), "keys are missing")
        self.check_memory()
        parts = self.memory()
        self.trimmed += parts.pop("trimmed_records")
        sizes = ", ".join(f"{name} {size // MIB}" for name, size in parts.items())
        print(f"month {number + 1}, MiB: peak {self.peak // MIB}, {sizes}", flush=True)
        self.client.close()
        operator.close()
        self.nodes.stop()


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/prove aging")
    parser.add_argument("clock")
    parser.add_argument("--months", type=int, default=12)
    options = parser.parse_args()
    ports = harness.free_ports(9)
    settings = f"database-0: together\nlimits: {{max-memory: {LIMIT}}}"
    text = harness.configuration(settings, [ports[at:at + 3] for at in (0, 3, 6)])
    with tempfile.TemporaryDirectory(prefix="holdfast-aging-") as work, harness.Nodes(pathlib.Path(work), text) as nodes:
        year = Year(nodes, ports[1], options.clock)
        try:
            for number in range(options.months):
                year.month(number)
            expect(year.trimmed > 0, "the memory was never short")
        except (Failed, OSError) as problem:
            for log in sorted(nodes.logs.iterdir()):
                harness.say(f"{log.name}: ...{log.read_text()[-800:]}")
            harness.say(f"FAILED: {problem}")
            return 1
    print(f"passed: live data up to {100 * year.live // LIMIT} % of the limit, and {year.peak // MIB} MiB resident")
    return 0


if __name__ == "__main__":
    sys.exit(main())
