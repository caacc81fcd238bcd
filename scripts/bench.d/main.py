"""Reads the options of scripts/bench, which has the help, and runs the selected benchmark."""
import argparse
import json
import pathlib
import re
import subprocess
import sys

sys.path.insert(1, str(pathlib.Path(__file__).parent.parent))

import against  # noqa: E402
import api  # noqa: E402
import backups  # noqa: E402
import bars  # noqa: E402
import comparison  # noqa: E402
import counts  # noqa: E402
import failover  # noqa: E402
import freeze  # noqa: E402
import gateway  # noqa: E402
import growth  # noqa: E402
import latency  # noqa: E402
import logins  # noqa: E402
import memory  # noqa: E402
import others  # noqa: E402
import pipelines  # noqa: E402
import real  # noqa: E402
import snapshots  # noqa: E402
import surface  # noqa: E402
import tls  # noqa: E402
import validates  # noqa: E402
from harness import ROOT, Failed, say  # noqa: E402


class Parser(argparse.ArgumentParser):
    def error(self, message):
        say(f"error: {message}; see scripts/bench --help")
        sys.exit(64)


def positive(text):
    if not re.fullmatch("[1-9][0-9]{0,9}", text):
        raise argparse.ArgumentTypeError("needs a positive number")
    return int(text)


def seconds(text):
    if not re.fullmatch(r"[0-9]{1,3}(\.[0-9]+)?", text) or float(text) == 0:
        raise argparse.ArgumentTypeError("needs a positive number below 1000")
    return float(text)


def parse():
    parser = Parser(add_help=False, allow_abbrev=False)
    parser.add_argument("--binaries", type=pathlib.Path, required=True)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    for name, value in (("--rounds", None), ("--requests", None), ("--sessions", 1_000_000)):
        parser.add_argument(name, type=positive, default=value)
    parser.add_argument("--seconds", type=seconds)
    parser.add_argument("--reads", choices=["quorum", "lease"])
    parser.add_argument("--redisraft", type=lambda text: pathlib.Path(text).absolute())
    parser.add_argument("--plot", type=pathlib.Path)
    parser.add_argument("--only", choices=["kernel", "user"])
    parser.add_argument("--match")
    parser.add_argument("--keep", type=pathlib.Path)
    for name in ("--all", "--clear", "--etcd", "--json"):
        parser.add_argument(name, action="store_true")
    kind = parser.add_mutually_exclusive_group()
    modules = (snapshots, validates, pipelines, tls, memory, failover, latency, gateway, api, surface, logins, bars, growth,
               freeze, counts, real, backups, others)
    for module in modules:
        kind.add_argument(f"--{module.__name__}", dest="module", action="store_const", const=module)
    parser.add_argument("--against", type=lambda text: pathlib.Path(text).absolute())
    parser.add_argument("--plain", type=lambda text: pathlib.Path(text).absolute())
    options = parser.parse_args()
    options.module = options.module or (against if options.against else comparison)
    options.rounds = options.rounds or getattr(options.module, "ROUNDS", 5)
    options.least_requests, options.requests = options.requests or 0, options.requests or 100_000
    if options.module is bars and not options.redisraft:
        parser.error("--bars needs --redisraft")
    if options.plain and options.module is not bars:
        parser.error("--plain needs --bars")
    if options.against and options.module not in (against, bars, real):
        parser.error("--against stands alone, or with --bars or --real")
    if options.seconds and options.module not in (comparison, against, bars, real):
        parser.error("--seconds is only for the comparison, --against, --bars and --real")
    if options.plot and options.module is not latency:
        parser.error("--plot needs --latency")
    if (options.only or options.match and options.module is not real or options.keep) and options.module is not counts:
        parser.error("--only, --match and --keep need --counts")
    return options


def configuration(options, is_together):
    """Returns the text of cluster-configs/three-node.yaml, changed as --reads and --clear require."""
    text = (ROOT / "cluster-configs/three-node.yaml").read_text()
    # The comparisons at the cluster ports need keys in all groups.
    changes = [] if is_together else [(r"^database-0: .*", "database-0: spread")]
    if options.reads:
        changes.append((r"^reads: .*", f"reads: {options.reads}"))
    if options.clear:
        changes.append((r"^  keys-file: .*", "  encryption: off"))
    for pattern, instead in changes:
        text, count = re.subn(pattern, instead, text, flags=re.MULTILINE)
        if count != 1:
            raise Failed(f"cluster-configs/three-node.yaml has no line for {pattern}")
    return text


def main():
    options = parse()
    try:
        options.configuration = configuration(options, options.module is surface)
        options.together = configuration(options, True)
        report, lines = options.module.measure(options)
    except (Failed, OSError, subprocess.SubprocessError) as error:
        say(f"error: {error}")
        sys.exit(1)
    print(json.dumps(report) if options.json else "\n".join(lines))


if __name__ == "__main__":
    main()
