"""Checks the files of dist/ without installing them."""
import re
import sys
from pathlib import Path

from common import ROOT, Paths, attempt, expect, run

sys.path.append(str(ROOT / "scripts"))
from check_pages import is_page, links, read  # noqa: E402

PROGRAMS = "holdfast", "holdfastd"
EXPOSURE_MAX = 2.0
SOURCE_CODE = "Sources", "Tests", "scripts", "Package.swift", "compose.yaml", ".ci"


def check(paths: Paths) -> str:
    symbols = paths.only("holdfast-dbgsym_*.deb")
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=paths.dist)
    for file in paths.package, symbols, paths.only("holdfast-*.tar.gz"):
        expect(f"{file.name}: OK" in checked, f"SHA256SUMS lacks {file.name}")
    run("lintian", "--allow-root", "--fail-on", "error", paths.package, symbols, seconds=900)
    tree = paths.work
    for package in paths.package, symbols:
        run("dpkg-deb", "--extract", package, tree)
    for program in PROGRAMS:
        check_symbols(tree, program)
        check_help(tree, program)
    check_documents(tree / "usr/share/doc/holdfast")
    notices = (tree / "usr/share/doc/holdfast/copyright").read_text()
    for name in "swift-nio ", "swift-crypto ", "BoringSSL", "jemalloc", "Swift runtime":
        expect(name in notices, f"the copyright file lacks {name}")
    return f"checksums, lintian, symbols, manuals, links, completions; the unit's exposure is {exposure(tree)}"


def check_documents(docs: Path) -> None:
    """The package must have all examples and configurations, and each file that its manual links outside the source code."""
    files = read(docs)
    wanted = set(run("git", "-C", ROOT, "ls-files", "docs", "cluster-configs", quiet=True).split("\n"))
    wanted |= {target for path in filter(is_page, files) for _, target, _ in links(path, files[path])}
    missing = [path for path in wanted if not (docs / path).exists() and path.split("/")[0] not in SOURCE_CODE]
    expect(not missing, f"the package lacks {', '.join(sorted(missing))}")


def check_symbols(tree: Path, program: str) -> None:
    file = tree / "usr/bin" / program
    expect(".symtab" not in run("readelf", "--sections", "--wide", file), f"{program} is not stripped")
    found = run(
        "gdb", "--batch", "-nx", "-iex", f"set debug-file-directory {tree}/usr/lib/debug", "-ex", "info address main", file
    )
    expect('Symbol "main" is' in found, f"gdb does not find the symbols of {program}")


def check_help(tree: Path, program: str) -> None:
    """Checks that the manual page and the completions of each shell know an option of the program."""
    share = tree / "usr/share"
    command = ["holdfast", "status"] if program == "holdfast" else [program]
    page = attempt("env", "LC_ALL=C.UTF-8", "MANWIDTH=100", "man", "--warnings", "--manpath", share / "man", *command)
    expect("--config" in page.stdout and not page.stderr, f"the manual page of {program} is faulty: {page.stderr[:200]}")
    line = " ".join([*command, "--con"])
    bash = (
        'source "$0"; COMP_LINE=$1 COMP_POINT=${#1} COMP_WORDS=($1); COMP_CWORD=$((${#COMP_WORDS[@]} - 1));'
        f'_{program} {program} --con "${{COMP_WORDS[-2]}}"; echo "${{COMPREPLY[@]}}"'
    )
    expect("--config" in run("bash", "-c", bash, share / "bash-completion/completions" / program, line), "bash completes nothing")
    fish = f"set -p PATH {tree}/usr/bin; source {share}/fish/vendor_completions.d/{program}.fish; complete -C '{line}'"
    expect("--config" in run("env", f"HOME={tree}", "fish", "--no-config", "-c", fish), "fish completes nothing")
    # zsh completes only on a terminal.
    zsh = share / f"zsh/vendor-completions/_{program}"
    run("zsh", "-n", zsh)
    expect("--config" in zsh.read_text(), "the completions for zsh lack --config")


def exposure(tree: Path) -> float:
    report = run("systemd-analyze", "security", "--offline=true", tree / "lib/systemd/system/holdfast.service")
    level = float(re.findall(r"Overall exposure level for \S+ ([0-9.]+)", report)[0])
    expect(level < EXPOSURE_MAX, f"the unit's exposure is {level}, not below {EXPOSURE_MAX}")
    return level
