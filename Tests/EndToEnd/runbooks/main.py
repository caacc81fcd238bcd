"""Runs the selected runbooks, each on a new cluster. Called by scripts/prove runbooks, which has the help."""
import argparse
import contextlib
import importlib
import pathlib
import shutil
import subprocess
import sys
import time

from machines import Cluster
from pages import ROOT, RUNBOOKS, Failed, Runbook, gaps
from shell import Shell, expect


def passes(book: Runbook, count: int, options: argparse.Namespace) -> bool:
    folder = ROOT / f".holdfast/runbooks/{book.name}-{count}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    shell, began = Shell(folder, options.programs.resolve()), time.monotonic()
    print(f"{book.name:32}{count} nodes  ", end="", flush=True)
    try:
        with contextlib.ExitStack() as cleanup:
            cluster = Cluster(shell, count, options.released.resolve(), cleanup)
            book.steps(cluster, *book.lines)
            expect(shell.used >= set(book.lines), f"the runbook runs {set(book.lines) - shell.used}")
            cluster.check()
    except (Failed, OSError, subprocess.SubprocessError) as error:
        print(f"FAILED\n    {error}\n    see {folder}/commands.txt")
        return False
    print(f"passed in {time.monotonic() - began:.0f} s")
    for data in filter(pathlib.Path.is_dir, folder.iterdir()):
        shutil.rmtree(data)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/prove runbooks")
    parser.add_argument("pages", nargs="*", metavar="PAGE")
    parser.add_argument("--nodes", type=int, choices=(3, 6))
    parser.add_argument("--check", action="store_true")
    parser.add_argument("--list", action="store_true", help=argparse.SUPPRESS)
    for flag in ("--programs", "--released"):
        parser.add_argument(flag, type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    for path in sorted(pathlib.Path(__file__).with_name("books").glob("*.py")):
        importlib.import_module(f"books.{path.stem}")
    if problems := list(gaps()):
        sys.exit("\n".join(problems))
    if unknown := set(options.pages) - {name for book in RUNBOOKS for name in (book.page, book.name)}:
        parser.error(f"no runbook for {', '.join(unknown)}; there are {', '.join(book.name for book in RUNBOOKS)}")
    books = [book for book in RUNBOOKS if not options.pages or {book.page, book.name} & set(options.pages)]
    if options.check or options.list:
        print("\n".join(book.name for book in books) if options.list else f"runbooks: {len(books)} runbooks, 0 gaps")
        return 0
    results = [passes(book, count, options) for book in books for count in (3, 6) if options.nodes in (None, count)]
    print(f"runbooks: {results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
