"""Runs the checks of clusters for which nothing was configured."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

import backups
import nodes
import tool

from harness import Failed, say
from machines import ELSEWHERE, HOSTS

CHECKS = [nodes.access, nodes.passwords, nodes.first_start, nodes.memory, nodes.erasure, nodes.upgrade,
          tool.options, tool.doctor, tool.invitations, backups.disasters]


def main() -> int:
    names = [word for word in sys.argv[1:] if word != "--short"]
    checks = [check for check in CHECKS if check.__name__ in names or not names]
    if len(checks) < len(names):
        say(f"the checks are: {' '.join(check.__name__ for check in CHECKS)}")
        return 64
    for address in *HOSTS, ELSEWHERE:
        subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
    work, failures = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-defaults-")), 0
    for check in checks:
        began = time.monotonic()
        try:
            check(work / check.__name__, "--short" in sys.argv)
            say(f"ok      {check.__name__} ({time.monotonic() - began:.0f} s)")
        except (Failed, OSError) as failure:
            failures += 1
            say(f"FAILED  {check.__name__}: {failure}; see {work / check.__name__}")
    if not failures:
        shutil.rmtree(work)
    return min(failures, 1)


sys.exit(main())
