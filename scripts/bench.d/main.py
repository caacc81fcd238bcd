"""Reads the options of scripts/bench, which has the help, and runs the selected benchmark."""
import argparse
import json
import pathlib
import re
import subprocess
import sys

sys.path.insert(1, str(pathlib.Path(__file__).parent.parent))

import api  # noqa: E402
import failover  # noqa: E402
import gateway  # noqa: E402
import latency  # noqa: E402
import memory  # noqa: E402
import pipelines  # noqa: E402
import snapshots  # noqa: E402
import throughput  # noqa: E402
import surface  # noqa: E402
import tls  # noqa: E402
import validates  # noqa: E402
from servers import ROOT, Failed, say  # noqa: E402


class Parser(argparse.ArgumentParser):
    def error(self, message):
        say(f"error: {message}; see scripts/bench --help")
        sys.exit(64)


def positive(text):
    if not re.fullmatch("[1-9][0-9]{0,9}", text):
        raise argparse.ArgumentTypeError("needs a positive number")
    return int(text)


def parse():
    parser = Parser(add_help=False, allow_abbrev=False)
    parser.add_argument("--binaries", type=pathlib.Path, required=True)
    parser.add_argument("--work", type=pathlib.Path, required=True)
    for name, value in (("--rounds", 5), ("--requests", 100_000), ("--sessions", 1_000_000)):
        parser.add_argument(name, type=positive, default=value)
    parser.add_argument("--reads", choices=["quorum", "lease"])
    parser.add_argument("--redisraft", type=lambda text: pathlib.Path(text).absolute())
    parser.add_argument("--plot", type=pathlib.Path)
    for name in ("--all", "--clear", "--etcd", "--json"):
        parser.add_argument(name, action="store_true")
    kind = parser.add_mutually_exclusive_group()
    for module in (snapshots, validates, pipelines, tls, memory, failover, latency, gateway, api, surface):
        kind.add_argument(f"--{module.__name__}", dest="module", action="store_const", const=module)
    parser.set_defaults(module=throughput)
    options = parser.parse_args()
    if options.plot and options.module is not latency:
        parser.error("--plot needs --latency")
    return options


def configuration(options):
    """Returns the text of cluster-configs/three-node.yaml, changed as --reads and --clear require."""
    text = (ROOT / "cluster-configs/three-node.yaml").read_text()
    # The comparisons at the cluster ports need keys in all groups.
    changes = [] if options.module is surface else [(r"^database-0: .*", "database-0: spread")]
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
        options.configuration = configuration(options)
        report, lines = options.module.measure(options)
    except (Failed, OSError, subprocess.SubprocessError) as error:
        say(f"error: {error}")
        sys.exit(1)
    print(json.dumps(report) if options.json else "\n".join(lines))


if __name__ == "__main__":
    main()
