"""Installs Docker and Kubernetes into the cache, and runs a part of a stage in a box where it may start them.

A box reaches no registry. So a tree from debootstrap stands in for the image debian:12-slim.
"""
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import trees
import yaml  # type: ignore[import]
from common import PATH, ROOT, Failed, Paths, attempt, expect, log, run, spawn, wait_for

HERE = Path(__file__).parent
CONFIGS = ROOT / "cluster-configs"
DOCKER = ["docker.io", "docker-cli", "docker-buildx", "docker-compose", "containerd", "tini", "containernetworking-plugins"]
KUBERNETES = ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm", "etcd"]


def documents(file: Path) -> list[Any]:
    return list(yaml.safe_load_all(file.read_text()))


def install(paths: Paths) -> Path:
    """Unpacks the programs once, puts them into PATH, and returns their directory."""
    tools = paths.cache / "engines"
    if not (tools / "complete").exists():
        expect(shutil.which("micromamba"), "micromamba is not in PATH; install it to get Kubernetes from conda-forge")
        shutil.rmtree(tools, ignore_errors=True)
        run("micromamba", "create", "-y", "-p", tools / "conda", "-c", "conda-forge", *KUBERNETES, seconds=1800)
        unpack_docker(paths.work / "apt", tools)
        (tools / "complete").touch()
    os.environ["PATH"] = f"{tools}/usr/bin:{tools}/usr/sbin:{tools}/conda/bin:{PATH}"
    return tools


def unpack_docker(work: Path, target: Path) -> None:
    """Takes Debian 13's engine, which has BuildKit and Compose 2, by an apt with lists of its own."""
    for folder in "lists/partial", "cache/archives/partial", "none":
        (work / folder).mkdir(parents=True)
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian").split()[0]
    (work / "sources").write_text(f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror} trixie main\n")
    places = {"Etc::sourcelist": "sources", "Etc::sourceparts": "none", "State::lists": "lists", "Cache": "cache"}
    apt = ["apt-get", "-oAcquire::Languages=none", *(f"-oDir::{key}={work / name}" for key, name in places.items())]
    run(*apt, "update")
    run(*apt, "download", *DOCKER, cwd=work, seconds=1800)
    # That of Debian 13 needs a newer C library.
    run("apt-get", "download", "runc", cwd=work)
    for package in work.glob("*.deb"):
        run("dpkg", "--extract", package, target)


def boxed(paths: Paths, part: Callable[[Paths], str]) -> str:
    """Runs a function of a module in a new box, and returns its result."""
    install(paths)
    trees.container_base(paths)
    command = [sys.executable, __file__, paths.dist, paths.cache, log.file.name, part.__module__, part.__name__]
    done = subprocess.run(["bash", HERE / "box.sh", *command], stdout=subprocess.PIPE, stderr=log.file, text=True, timeout=3600)
    expect(done.returncode == 0, done.stdout.strip() or "the box has failed")
    return done.stdout.strip()


def start_docker(paths: Paths) -> None:
    """Starts an engine in this box, and builds the image as the manual says."""
    config = paths.work / "docker-config"
    config.mkdir()
    (config / "cli-plugins").symlink_to(install(paths) / "usr/libexec/docker/cli-plugins")
    (config / "daemon.json").write_text("{}")
    os.environ.update(DOCKER_CONFIG=str(config), DOCKER_HOST="unix:///run/docker.sock")
    # The engine would write there.
    for folder in "/opt", "/etc/docker":
        if Path(folder).exists():
            run("mount", "-t", "tmpfs", "tmpfs", folder)
    spawn("dockerd", "--log-level", "error", "--config-file", config / "daemon.json", "--data-root", paths.work / "docker")
    wait_for("Docker", lambda: attempt("docker", "version").returncode == 0)
    import_tree(trees.container_base(paths), "debian:12-slim", f"ENV PATH={PATH}")
    build_image(CONFIGS, paths.version, paths.dist)


def build_image(configs: Path, version: str, dist: Path) -> None:
    run("docker", "build", "-f", configs / "container/Dockerfile", "-t", f"holdfast:{version}", dist, seconds=900)


def import_tree(tree: Path, name: str, change: str) -> None:
    run("bash", "-o", "pipefail", "-c", 'tar -C "$0" -c . | docker import -c "$2" - "$1"', tree, name, change)


def main() -> None:
    dist, cache, file, module, name = sys.argv[1:]
    with Path(file).open("a") as log.file:
        try:
            print(getattr(__import__(module), name)(Paths(Path(dist), Path(cache))))
        except Failed as error:
            print(error)
            raise


if __name__ == "__main__":
    main()
