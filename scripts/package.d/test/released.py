"""Packages the last release, from its programs and its files in git, for the stages that upgrade from it."""
import os
import re
import shutil
from pathlib import Path

import trees
from common import ROOT, Paths, run

VERSION = "0.5.0"


def write(paths: Paths) -> Path:
    """Returns a directory with the release's cluster-configs, and with its package in dist."""
    folder = paths.work / "released"
    (folder / "dist").mkdir(parents=True)
    run("git", "-C", ROOT, "archive", "--output", folder / "files.tar", os.environ["RELEASED_COMMIT"], "cluster-configs")
    run("tar", "-C", folder, "-xf", folder / "files.tar")
    debian, tree = folder / "cluster-configs/debian", folder / "tree"
    programs = [Path(os.environ["HOLDFAST_RELEASED_BIN"], name) for name in ("holdfast", "holdfastd")]
    run("install", "-D", "--strip", "-t", tree / "usr/bin", *programs)
    run("install", "-D", "-m", "644", "-t", tree / "lib/systemd/system", *debian.glob("holdfast*"))
    run("install", "-D", "-m", "644", debian / "needrestart.conf", tree / "etc/needrestart/conf.d/holdfast.conf")
    run("install", "-D", "-t", tree / "DEBIAN", *(debian / name for name in ("postinst", "prerm", "postrm")))
    shutil.copy(debian / "conffiles", tree / "DEBIAN")
    # Unlike those of the real package, these programs do not contain the Swift runtime, Lua and libyaml.
    for library in map(Path, set(re.findall(r"=> (/\S+)", run("ldd", *programs)))):
        if not any(trees.minimal(paths).glob(f"usr/lib/*/{library.name}")):
            run("install", "-D", "-t", tree / "usr/lib", library)
    control = (debian / "control").read_text()
    # The version is lower than the new package's, also before that gets its own number.
    values = {"VERSION": f"{VERSION}~released", "MAINTAINER": "nobody", "SIZE": "0", "LIBRARIES": "libsqlite3-0"}
    values["ARCH"] = run("dpkg", "--print-architecture")
    (tree / "DEBIAN/control").write_text(re.sub(r"@(\w+)@", lambda name: values[name[1]], control))
    run("dpkg-deb", "-Znone", "--build", tree, folder / "dist")
    return folder
