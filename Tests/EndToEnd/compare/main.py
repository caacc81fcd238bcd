"""The program behind scripts/prove compare. Arguments: the directory of the binaries, the seed, the number of commands, and a
non-empty text to continue after a difference."""
import collections
import contextlib
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import time

import lua
from commands import Generator
from differences import leaves
from harness import Failed
from resp import TypedConnection
from rounds import Difference, Round
from servers import NODES, REDIS, both_servers

GROUPS = {b"string", b"generic", b"hash", b"set", b"transactions", b"scripting", b"pubsub"}


def compare(seed: str, tag: bytes, count: int, required: set[bytes], keep_going: bool) -> tuple[int, int]:
    """Runs until it has sent `count` commands and all required ones. Returns the numbers of commands and of differences."""
    sent: collections.Counter[bytes] = collections.Counter()
    kinds: collections.Counter[object] = collections.Counter()
    number = 0
    while (sent.total() < count or required - set(sent)) and (keep_going or not kinds):
        if sent.total() > count + 20_000:
            raise Failed(f"never sent: {b' '.join(sorted(required - set(sent))).decode()}; add them to commands.py")
        number += 1
        with contextlib.ExitStack() as stack:
            current = Round(Generator(f"{seed}/{number}", tag), sent, stack)
            try:
                current.run()
            except Difference as difference:
                kinds[difference.kind] += 1
                if kinds[difference.kind] == 1:
                    print(*current.history[-10 if keep_going else 0:], f"DIFFERENT in round {number}: {difference}\n", sep="\n")
            except OSError as error:
                print(*current.history, sep="\n")
                raise Failed(f"no reply in round {number}: {error}") from error
    return sent.total(), kinds.total()


def compare_scripts(seed: str, count: int, keep_going: bool) -> int:
    """Runs random scripts on both servers. Returns the number of differences."""
    started, source = time.monotonic(), random.Random(seed)
    results = different = 0
    with contextlib.closing(TypedConnection(REDIS)) as redis, contextlib.closing(TypedConnection(NODES[0])) as node:
        for _ in range(count):
            probes = lua.probes(source)
            command = lua.command(probes)
            expected, actual = redis.ask(*command), node.ask(*command)
            if not expected.is_list or not actual.is_list:
                raise Failed(str(Difference(command, expected, actual)))
            for probe, left, right in zip(probes, expected.value, actual.value, strict=True):
                results += right.is_list
                if not lua.is_alike(left, right):
                    different += 1
                    print(f"DIFFERENT: {probe}\n  redis-server: {left!r}\n  Holdfast:     {right!r}\n")
            if different and not keep_going:
                return different
    print(f"scripts: {count * lua.PROBES} probes, {results} without an error, {different} differences, "
          f"{time.monotonic() - started:.0f} s")
    if count >= 10 and results < count * lua.PROBES // 2:
        raise Failed("most probes end in an error, so they compare too little; see Tests/EndToEnd/compare/lua.py")
    return different


def key_commands() -> set[bytes]:
    with contextlib.closing(TypedConnection(NODES[0])) as node:
        docs = node.ask(b"COMMAND", b"DOCS").value
    texts = {name.value.upper(): leaves(doc) for name, doc in zip(docs[::2], docs[1::2], strict=True)}
    groups = {name: words[words.index(b"group") + 1] for name, words in texts.items()}
    if missing := GROUPS - set(groups.values()):
        raise Failed(f"COMMAND DOCS lacks the groups {sorted(missing)}")
    return {name for name, group in groups.items() if group in GROUPS and not name.startswith(b"IMPORT.")}


def main(binaries: pathlib.Path, seed: str, count: int, keep_going: bool) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    work, failures = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-compare-")), 0
    try:
        for placement, tag, share in ("together", b"", count - count // 4), ("spread", b"{tag}", count // 4):
            with both_servers(binaries, work / placement, placement):
                if not tag:
                    failures += compare_scripts(f"{seed}/scripts", count // 10, keep_going)
                started = time.monotonic()
                sent, different = compare(f"{seed}/{placement}", tag, share, set() if tag else key_commands(), keep_going)
            print(f"{placement}: {sent} commands, {different} differences, {time.monotonic() - started:.0f} s")
            failures += different
    except Failed as problem:
        print(f"error: {problem}", file=sys.stderr)
        failures += 1
    if failures:
        print(f"repeat with: scripts/prove compare --seed {seed} --commands {count}; logs: {work}", file=sys.stderr)
    else:
        shutil.rmtree(work)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve(), sys.argv[2], int(sys.argv[3]), bool(sys.argv[4])))
