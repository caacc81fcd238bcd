"""Runs the programs of scripts/prove clients. Its argument is their directory."""
import os
import pathlib
import subprocess
import sys
import tempfile

from harness import Nodes, expect, sample_configuration, wait_until


def try_app(program: pathlib.Path, log: pathlib.Path) -> None:
    """App prints the HTTP status of a session before and after its logout, and then runs as a service."""
    with log.open("wb") as output, subprocess.Popen(["stdbuf", "-oL", program], stdout=output) as app:
        try:
            wait_until(lambda: app.poll() is not None or log.read_text().endswith("401\n"), "App has not logged out")
        finally:
            app.kill()
    expect(log.read_text().endswith("200\n401\n"), f"App has printed:\n{log.read_text()}")


def main(programs: pathlib.Path) -> None:
    os.environ["HOLDFAST_NODES"] = os.environ["SEED"] = "127.0.0.1:26101"
    with tempfile.TemporaryDirectory() as work, Nodes(pathlib.Path(work), sample_configuration(19_000)) as nodes:
        nodes.start()
        try_app(programs / "App", nodes.logs / "app.log")
        for name in "Errors", "Surface":
            print(nodes.run(programs / name))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
