"""Runs the parts of scripts/prove places."""
import argparse
import pathlib
import shutil
import signal
import sys
import tempfile

from backends import try_backends
from erasure import try_erasure
from harness import say
from visits import connect_networks, try_caddy, try_labels, try_networks, try_pool
from webhooks import try_webhooks
from website import Site

PARTS = {"networks": try_networks, "labels": try_labels, "caddy": try_caddy, "pool": try_pool, "webhooks": try_webhooks,
         "backends": try_backends, "erasure": try_erasure}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/prove places")
    parser.add_argument("parts", nargs="*")
    parts = parser.parse_args().parts or PARTS
    if unknown := set(parts) - set(PARTS):
        parser.error(f"{unknown.pop()} is none of: {', '.join(PARTS)}")
    site = Site(pathlib.Path(tempfile.mkdtemp(prefix="holdfast-places-")))
    say(f"after a failure, the logs stay in {site.work}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    connect_networks(site)
    try:
        site.set_up()
        for part in parts:
            PARTS[part](site)
    finally:
        site.stop()
    shutil.rmtree(site.work)


if __name__ == "__main__":
    main()
