"""Runs the `console` blocks of pages on a new cluster, and compares the replies.

In: pages. A line that begins with `$ ` is for the shell, one with `> ` for `redis-cli --json`; the
lines below it are its reply. Line breaks and the values of times are not compared, and a lone `…`
matches any text. A shortened id, such as `3XXS…FAKG`, stands for one value on its whole page.
Out: the first difference, with exit code 1; or the number of commands.

It must never use a page's own ports or process ids: they may be those of the developer's cluster.
"""
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from typing import Any

Ids = dict[str, str]  # as on the page -> as in this run

SHORT_ID = r"[\w-]{4}…[\w-]{4}"
TIME = r"\b(?:\d{13}|\d{10})\b"
PORTS = {"1": "clusterPort", "2": "standalonePort", "4": "httpPort", "5": "sentinelPort"}
# A restart, or an election on a busy machine. A wrong answer is never retried.
OUTAGE = re.compile(r"Connection refused|UNAVAILABLE|TRYAGAIN|HTTP/1.1 503")
TIMEOUT_SECONDS = 40


def steps(page: str) -> list[tuple[str, str]]:
    """Returns each command with its expected reply."""
    blocks = "".join(re.findall(r"(?ms)^```console\n(.*?)^```", page))
    return re.findall(r"(?m)^([$>] .*)\n((?:(?![$>] ).*\n)*)", blocks)


def matches(expected: str, reply: str, ids: Ids) -> bool:
    """Compares a reply. If it matches, adds its new ids to `ids`."""
    pattern, names = "", []
    for part in re.split(rf"({SHORT_ID}|{TIME}|…|\s+)", expected.strip()):
        if re.fullmatch(SHORT_ID, part):
            pattern += r"([\w.-]{22,81})"
            names.append(part)
        elif re.fullmatch(TIME, part):
            pattern += r"\d" * len(part)
        elif part.isspace():
            pattern += r"\s*"
        else:
            pattern += ".*?" if part == "…" else re.escape(part)
    found = re.fullmatch(pattern, reply.strip(), re.DOTALL)
    if not found:
        return False
    pairs = {*ids.items(), *zip(names, found.groups(), strict=True)}
    if not len(pairs) == len(dict(pairs)) == len({value for _, value in pairs}):
        return False
    ids.update(pairs)
    return True


def self_test() -> None:
    expected = '{"id":"aaaa…aaaa",…,\n "at":1798741893689,"aal":1}'
    reply = '{"id":"' + "a" * 22 + '","b":0,"at":1800000000000,"aal":1}'
    wrong: list[tuple[str, Ids]] = [
        (reply.replace(":1}", ":2}"), {}),
        (reply.replace("000,", ","), {}),
        (reply + "more", {}),
        (reply, {"aaaa…aaaa": "b" * 22}),
        (reply, {"bbbb…bbbb": "a" * 22}),
    ]
    if not matches(expected, reply, {}) or any(matches(expected, *case) for case in wrong):
        sys.exit("tutorial: the comparison fails its own examples")


def with_ports(text: str, cluster: dict[str, Any]) -> str:
    return re.sub(
        r"\b7([1245])0([123])\b", lambda port: str(cluster["nodes"][int(port[2]) - 1][PORTS[port[1]]]), text
    )


def run(step: str, ids: Ids, cluster: dict[str, Any]) -> str:
    """Runs a command, and returns its output and errors."""
    command = step[2:] if step.startswith("$") else f"redis-cli --json -p 7201 {step[2:]}"
    command = with_ports(command, cluster)
    command = re.sub(SHORT_ID, lambda name: ids.get(name[0], name[0]), command)
    command = re.sub(r"\bkill -9 \w+", f"kill -9 {cluster['nodes'][2]['pid']}", command)
    environment = {"PATH": os.environ["PATH"], "HOLDFAST_CONFIG": cluster["config"]}
    return subprocess.run(
        ["bash", "-c", command], env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT_SECONDS, check=False,
    ).stdout


def check(page: pathlib.Path, cluster: dict[str, Any]) -> None:
    ids: Ids = {}
    commands = steps(page.read_text("utf-8"))
    if not commands:
        sys.exit(f"{page}: no commands in a 'console' block")
    for step, expected in commands:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not matches(with_ports(expected, cluster), reply := run(step, ids, cluster), ids):
            # A killed node's process id must not be used again.
            if "kill" in step or not OUTAGE.search(reply) or time.monotonic() > deadline:
                sys.exit(f"{page}: {step}\nThe page has:\n{expected}The reply is:\n{reply}")
            time.sleep(0.25)
    print(f"tutorial: {page.name}: {len(commands)} replies match")


def main() -> None:
    self_test()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with subprocess.Popen(["holdfast", "dev", "--port", "0", "--json"], stdout=subprocess.PIPE) as dev:
        try:
            line = dev.stdout.readline() if dev.stdout else b""
            if not line:
                sys.exit("tutorial: the cluster did not start")
            for page in sys.argv[1:]:
                check(pathlib.Path(page), json.loads(line))
        finally:
            dev.terminate()


if __name__ == "__main__":
    main()
