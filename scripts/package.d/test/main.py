"""main.py DIST CACHE [STAGE...]: runs the stages of scripts/package --test, in its mount and process namespaces."""
import os
import shutil
import signal
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

import compose
import contents
import disaster
import install
import invitations
import kubernetes
import manifests
import proxy
import service
import upgrade
from common import ROOT, Failed, Paths, log, run


def library(_: Paths) -> str:
    run(ROOT / "scripts/package.d/test-library", seconds=3600)
    return "a program outside the checkout builds and logs in"


STAGES: dict[str, Callable[[Paths], str]] = {
    "contents": contents.check,
    "first-login": install.first_login,
    "archive": install.archive,
    "invitations": invitations.check,
    "service": service.operate,
    "proxy": proxy.check,
    "upgrade": upgrade.check,
    "reinstall": service.reinstall,
    "disaster": disaster.check,
    "manifests": manifests.validate,
    "compose": compose.check,
    "kubernetes": kubernetes.check,
    "library": library,
}


def clear(directory: Path) -> None:
    """Unmounts and deletes all that a stage has left in the directory."""
    directory.mkdir(exist_ok=True)
    for entry in directory.iterdir():
        if entry.is_mount():
            run("umount", "--lazy", entry)
    shutil.rmtree(directory)
    directory.mkdir()


def run_stage(name: str, paths: Paths) -> bool:
    """Prints one line, and returns whether the stage passed."""
    file = paths.cache / "logs" / f"{name}.log"
    log.begin(file)
    print(f"{name:12} ", end="", flush=True)
    start = time.monotonic()
    clear(paths.work)
    try:
        result = STAGES[name](paths)
    except Exception as error:
        log.write(traceback.format_exc())
        print(f"FAILED: {error if isinstance(error, Failed) else repr(error)}\n{'':12} see {file}")
        return False
    finally:
        clear(paths.work)
    print(f"ok {time.monotonic() - start:4.0f} s  {result}")
    return True


def main() -> int:
    dist, cache, *names = sys.argv[1:]
    for name in names:
        if name not in STAGES:
            print(f"error: no stage '{name}'; there are: {' '.join(STAGES)}", file=sys.stderr)
            return 64
    # Trees must be readable for their users.
    os.umask(0o022)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, interrupt)
    try:
        results = [run_stage(name, Paths(Path(dist), Path(cache))) for name in names or STAGES]
    except KeyboardInterrupt:
        print("interrupted")
        return 130
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


def reap(child: int) -> int:
    """Does the work of process 1 until the child ends: a machine cannot halt while one of its orphans is a zombie."""
    # Ctrl-C reaches the child by itself.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, lambda number, _: os.kill(child, number))
    while True:
        pid, status = os.wait()
        if pid == child:
            return os.waitstatus_to_exitcode(status)


def interrupt(*_: object) -> None:
    """Ends the test. Further signals must not end its cleanup."""
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


if __name__ == "__main__":
    worker = os.fork()
    sys.exit(reap(worker) if worker else main())
