"""Checks the files of dist/ without installing them."""
import re
from pathlib import Path

from common import Paths, attempt, expect, run

PROGRAMS = "holdfast", "holdfastd"
EXPOSURE_MAX = 2.0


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
    notices = (tree / "usr/share/doc/holdfast/copyright").read_text()
    for name in "swift-nio ", "swift-crypto ", "BoringSSL", "jemalloc", "Swift runtime":
        expect(name in notices, f"the copyright file lacks {name}")
    return f"checksums, lintian, symbols, manuals, completions; the unit's exposure is {exposure(tree)}"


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
