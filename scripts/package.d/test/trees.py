"""Clean Debian 12 trees without Swift. They are made once, kept in the cache, and never changed."""
import shutil
from pathlib import Path

from common import Paths, Word, attempt, run


def inside(tree: Path, *options: Word) -> list[Word]:
    """Returns the words that run a command in the tree, by default with this machine's network."""
    return [
        "bwrap", "--bind", tree, "/", "--proc", "/proc", "--dev", "/dev", "--unshare-pid", "--clearenv",
        "--setenv", "PATH", "/usr/sbin:/usr/bin:/sbin:/bin", "--setenv", "DEBIAN_FRONTEND", "noninteractive",
        "--chdir", "/root", *options,
    ]


def copy(tree: Path, target: Path) -> Path:
    """Returns a writable copy. An overlay saves a minute per stage, but not every file system supports one."""
    upper, scratch = target.with_suffix(".upper"), target.with_suffix(".scratch")
    for directory in target, upper, scratch:
        directory.mkdir()
    options = f"lowerdir={tree},upperdir={upper},workdir={scratch}"
    if attempt("mount", "-t", "overlay", "-o", options, "overlay", target).returncode != 0:
        run("cp", "-aT", tree, target)
    shutil.copy("/etc/resolv.conf", target / "etc")
    return target


def minimal(paths: Paths) -> Path:
    """Returns the tree of 'debootstrap --variant=minbase'."""
    tree = paths.cache / "debian-minimal"
    if not tree.exists():
        new = paths.work / tree.name
        run("debootstrap", "--variant=minbase", "bookworm", new, seconds=1800)
        # Its apt reaches the mirror in the same way as this machine's.
        settings = run("apt-config", "dump", "Acquire").splitlines()
        (new / "etc/apt/apt.conf.d/90host").write_text("".join(f"{s}\n" for s in settings if "Proxy" in s or "::Check-" in s))
        run(*inside(new), "apt-get", "clean")
        new.rename(tree)
    return tree


def container_base(paths: Paths) -> Path:
    """Returns a tree with the packages that the Dockerfiles install, so that their apt needs no network."""
    tree = paths.cache / "debian-container"
    if not tree.exists():
        new = with_packages(paths, tree.name, "libsqlite3-0", "wget")
        (new / "etc/apt/sources.list").write_text("")
        new.rename(tree)
    return tree


def with_packages(paths: Paths, name: str, *packages: str) -> Path:
    new = paths.work / name
    run("cp", "-a", minimal(paths), new)
    run(*inside(new), "apt-get", "update")
    run(*inside(new), "apt-get", "install", "-y", "--no-install-recommends", *packages)
    run(*inside(new), "apt-get", "clean")
    # They only slow apt down.
    for file in (new / "var/lib/apt/lists").glob("*_*"):
        file.unlink()
    return new


def bootable(paths: Paths) -> Path:
    """Returns a tree with systemd, and with the libraries that the programs need, so that apt needs no network."""
    tree = paths.cache / "debian-bootable"
    if not tree.exists():
        new = with_packages(paths, tree.name, "systemd", "systemd-sysv", "libsqlite3-0")
        # Each machine creates its own.
        (new / "etc/machine-id").write_text("")
        new.rename(tree)
    return tree
