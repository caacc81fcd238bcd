"""The phases of scripts/prove overload."""
import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import re
import shutil
import sys
import tempfile
import time

import expensive
from expensive import Line
from harness import Failed
from nodes import DATABASE, PORTS, Nodes, ask, connect, running
from resp import encode

LINES = expensive.read()
STATE = [line for line in LINES if line.state_count]
# An operator's commands would change the cluster.
TRIED = [line for line in LINES if not line.state_count and line.words[0] != b"HOLDFAST"]


def must(requests: bytes) -> bytes:
    """Repeats requests until the last succeeds: deleted keys take a moment to leave the memory."""
    for _ in range(100):
        replies = ask(PORTS[0], DATABASE + requests, kept=1 << 20)
        if replies and not re.search(rb"(^|\n)-(OOM|OVERLOADED|UNAVAILABLE) ", replies):
            return replies
        time.sleep(0.2)
    raise Failed(f"the cluster refuses ordinary requests: {replies[-200:]!r}")


def fill(lines: list[Line]) -> None:
    for line in lines:
        numbers = range(line.state_count)
        for start in numbers[::8]:
            must(b"".join(encode(*line.arguments(number, {})) for number in numbers[start:start + 8]))


def log_in() -> dict[bytes, bytes]:
    secrets = {}
    for name, key, options in ((b"$id", b"id", [b"SET", b"f", b"v" * 60000]), (b"$token", b"refresh-token", [b"REFRESH"])):
        lines = must(encode(b"SESSION", b"CREATE", b"alice", *options)).split(b"\r\n")
        secrets[name] = lines[lines.index(key) + 2]
    secrets[b"$handle"] = secrets[b"$id"][:22]
    return secrets


def restore(line: Line) -> None:
    """Undoes a write, so that the next request meets the same state."""
    if line.words[0].startswith(b"FLUSH"):
        return fill([each for each in STATE if each.words[0] != b"SESSION"])
    listed = ask(PORTS[0], DATABASE + encode(b"KEYS", b"[kn][0-9]*"), kept=1 << 27)
    names = re.findall(rb"\n([kn]\d[^\r]*)", listed)
    changed = [each for each in STATE if each.words[1] in line.words[1:] or line.words[0] == b"UNLINK" and b"#" in each.words[1]]
    names += [each.words[1] for each in changed]
    for start in range(0, len(names), 1000):
        must(encode(b"DEL", *names[start:start + 1000]))
    fill(changed)


def try_pipelines(request: bytes, seconds: float) -> None:
    """Sends ever longer pipelines to all nodes at once, until they take long. The request alone took `seconds`."""
    with concurrent.futures.ThreadPoolExecutor(len(PORTS)) as pool:
        for depth in (2, 8, 32, 128):
            if seconds > 0.08 or depth * len(request) > 512 << 10:
                return
            start = time.monotonic()
            list(pool.map(ask, PORTS, [DATABASE + request * depth] * len(PORTS)))
            seconds = time.monotonic() - start


def try_each(nodes: Nodes, lines: list[Line]) -> None:
    for number, line in enumerate(lines):
        port, secrets = PORTS[number % 3], log_in() if any(b"$" in word for word in line.words) else {}
        description = ask(port, encode(b"COMMAND", b"INFO", line.words[0]))
        is_write = b"+write" in description and line.words[0] != b"SESSION"
        alone = encode(*line.arguments(0, secrets))
        forms = {"alone": DATABASE + alone, "in a transaction": DATABASE + line.transaction(secrets)}
        if b"+readonly" in description or is_write:
            forms["in a script"] = DATABASE + line.script(secrets, 1) + line.script(secrets, expensive.TRANSACTION_COMMANDS)
        if line.words[0] in (b"MGET", b"DEL", b"EXISTS", b"UNLINK", b"TOUCH"):
            forms["in a spread database"] = alone
        for form, requests in forms.items():
            start = time.monotonic()
            ask(port, requests)
            seconds = time.monotonic() - start
            nodes.check(f"{line}, {form}")
            if form == "alone":
                try_pipelines(alone, seconds)
                nodes.check(f"{line}, in pipelines")
            if is_write:
                restore(line)
                nodes.check(f"undoing {line}")
        print(f"{number + 1}/{len(lines)} {nodes.peaks}: {line}", flush=True)


def crowd(nodes: Nodes, name: str, count: int, requests: bytes, then: bytes = b"") -> None:
    """Many clients send the same, three of four over TLS, and read nothing. Meanwhile a login must work."""
    with contextlib.ExitStack() as stack:
        for number in range(count):
            connection = stack.enter_context(connect(PORTS[0], uses_tls=number % 4 > 0))
            connection.settimeout(0.2)
            with contextlib.suppress(OSError):
                connection.sendall(DATABASE + requests)
        ask(PORTS[1], DATABASE + then)
        time.sleep(3)
        must(encode(b"SESSION", b"CREATE", b"bob"))
        nodes.check(name)
    nodes.check(f"the end of {name}")
    print(f"{nodes.peaks}: {name}", flush=True)


def try_crowds(nodes: Nodes) -> None:
    value = b"v" * (4 << 20)
    patterns = [(b"*%d" % number).ljust(255, b"?") + b"*" for number in range(255)]
    crowd(nodes, "idle connections after a large request", 900, encode(b"ECHO", value[:100_000]))
    crowd(nodes, "messages for 900 subscribers", 900, encode(b"SUBSCRIBE", b"news"), encode(b"PUBLISH", b"news", value) * 3)
    crowd(nodes, "messages for many patterns", 200, encode(b"PSUBSCRIBE", *patterns),
          encode(b"PUBLISH", b"".join(b"%d" % number for number in range(255)).ljust(1024, b"a"), b"m") * 10)
    names = [(b"%d" % number).ljust(500) for number in range(90000)]
    channels = b"".join(encode(b"SUBSCRIBE", *names[part::9]) for part in range(9))
    ask(PORTS[0], channels + encode(b"UNSUBSCRIBE") + channels)
    nodes.check("90,000 subscriptions")
    numbers = [b"%d" % number for number in range(10000)]
    crowd(nodes, "many large subscriptions", 300, encode(b"SUBSCRIBE", *numbers) + encode(b"UNSUBSCRIBE", *numbers))
    crowd(nodes, "large replies that are not read", 40, encode(b"HGETALL", b"hash") * 4)
    # Reads and writes are forwarded on different connections, so their replies arrive side by side.
    reads = encode(b"GET", b"big") * 23 + encode(b"EXEC")
    kinds = [DATABASE + encode(b"MULTI") + write + reads for write in (b"", encode(b"DEL", b"k")) for _ in range(4)]
    for port in PORTS:
        with concurrent.futures.ThreadPoolExecutor(len(kinds)) as pool:
            list(pool.map(ask, [port] * len(kinds), kinds))
    nodes.check("the largest replies, side by side")
    crowd(nodes, "old values that are not read", 40, encode(b"GETSET", b"big", value) + encode(b"MGET", *[b"big"] * 16))
    slices = (encode(b"SETRANGE", b"big", b"0", b"y") + encode(b"GETRANGE", b"big", b"0", b"0")) * 15
    crowd(nodes, "small parts of old values", 12, encode(b"MULTI") + slices + encode(b"EXEC"))
    crowd(nodes, "open transactions", 100, encode(b"MULTI") + encode(b"SET", b"k", value))
    crowd(nodes, "incomplete requests", 100, encode(b"MSET", b"a", value, b"b", value)[:-9])
    ask(PORTS[2], DATABASE + b"".join(encode(b"COPY", b"big", b"k%d" % number) for number in range(2000)))
    nodes.check("a pipeline of copies")


def try_rewrites(nodes: Nodes, seconds: int) -> None:
    """The largest transaction copies half of a full store, while saves keep the log full."""
    generator, keys, end = random.Random(0), range(14_000), float("inf")
    large = [b"large%d" % number for number in range(30)]

    def saves(start: int) -> bytes:
        # The allocator rounds this size up by nearly a quarter.
        return b"".join(encode(b"SET", b"k%d" % number, generator.randbytes(8300)) for number in keys[start:start + 250])

    def save(port: int) -> None:
        while time.monotonic() < end:
            ask(port, DATABASE + saves(generator.choice(keys)))

    for name in large:
        must(encode(b"SET", name, generator.randbytes(4 << 20)))
    for start in keys[::250]:
        must(saves(start))
    rewrite = encode(b"MULTI") + b"".join(encode(b"SETRANGE", name, b"0", b"x") for name in large) + encode(b"EXEC")
    end, done = time.monotonic() + seconds, 0
    with concurrent.futures.ThreadPoolExecutor(2 * len(PORTS)) as pool:
        savers = pool.map(save, PORTS * 2)
        while time.monotonic() < end:
            done += ask(PORTS[0], DATABASE + rewrite).endswith(b":%d\r\n" % (4 << 20))
            time.sleep(generator.random() * 2)
        list(savers)
    if not done:
        raise Failed("each rewrite was refused")
    nodes.check("rewrites beside a full log")
    print(f"{nodes.peaks}: {done} rewrites beside a full log", flush=True)


def send_random(seed: str, seconds: int, secrets: dict[bytes, bytes]) -> int:
    generator, count, end = random.Random(seed), 0, time.monotonic() + seconds
    while time.monotonic() < end:
        line, scale = generator.choice(TRIED + STATE * 2), generator.choice([1, generator.random(), generator.random() ** 4])
        form = generator.randrange(3)
        if form == 0:
            requests = b"".join(encode(*line.arguments(generator.randrange(50), secrets, scale)) for _ in range(4))
        elif form == 1:
            requests = line.transaction(secrets, scale, 1 << generator.randrange(15))
        else:
            requests = line.script(secrets, 1 << generator.randrange(15), scale)
        ask(generator.choice(PORTS), (DATABASE if generator.random() < 0.9 else b"") + requests)
        count += 1
    return count


def try_requests(nodes: Nodes, options: argparse.Namespace) -> None:
    fill(STATE)
    nodes.check("filling the memory")
    try_each(nodes, [line for line in TRIED if str(line).startswith(options.only)])
    secrets = log_in()
    if not options.only:
        try_crowds(nodes)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(send_random, f"{options.seed}-{each}", options.seconds, secrets) for each in range(4)]
        count = sum(client.result() for client in clients)
    nodes.check(f"{count} random requests of seed {options.seed}")
    print(f"{count} random requests; {nodes.peaks}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/prove overload")
    parser.add_argument("binaries", type=pathlib.Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60)
    parser.add_argument("--only", default="")
    options = parser.parse_args()
    work = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-overload-"))
    try:
        problems = []
        if options.only in ("", "rewrites"):
            with running(options.binaries.resolve(), work / "rewrites") as nodes:
                try_rewrites(nodes, options.seconds)
                problems += nodes.problems
        if options.only != "rewrites":
            with running(options.binaries.resolve(), work / "requests") as nodes:
                try_requests(nodes, options)
                problems += nodes.problems
        if problems:
            raise Failed(f"{len(problems)} problems, listed above")
    except (Failed, OSError) as problem:
        print(f"FAILED: {problem}; the logs are in {work}", file=sys.stderr)
        return 1
    shutil.rmtree(work)
    print("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
