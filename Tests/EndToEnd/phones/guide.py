"""Runs docs/guides/phones.md: its command for a cluster with the backend, on free ports, and its console blocks."""
import json
import os
import pathlib
import re
import runpy
import subprocess

from harness import ROOT, free_ports, is_listening, wait_until


def try_guide(work: pathlib.Path) -> None:
    (port,) = free_ports(1)
    page = work / "phones.md"
    page.write_text((ROOT / "docs/guides/phones.md").read_text().replace(":8080", f":{port}"))
    ((cluster, backend),) = re.findall(r"(?s)\n    (holdfast dev .*?) -- (.*?)\n", page.read_text())
    command = f"exec {cluster} --port 0 -- sh -c 'HOLDFAST_URLS=$HOLDFAST_HTTP_URL exec {backend} 2>/dev/null'"
    with subprocess.Popen(["sh", "-c", command], cwd=ROOT, env=os.environ | {"PORT": str(port)}, stdout=subprocess.PIPE) as dev:
        try:
            assert dev.stdout
            nodes = json.loads(dev.stdout.readline())
            wait_until(lambda: is_listening(port), "the backend does not listen")
            runpy.run_path(str(ROOT / "Tests/EndToEnd/tutorial/main.py"))["check"](page, nodes)
        finally:
            dev.terminate()
