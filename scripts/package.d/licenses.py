"""licenses.py BUILD_DIR PROGRAM...: prints the licenses and notices of everything that is linked into the programs.

The list comes from the linker's input and from the programs' symbols. Fails on code whose license is not known here.
"""
import json
import re
import subprocess
import sys
from pathlib import Path

NOTICES = Path(__file__).resolve().parent / "notices"
SOURCES = Path(__file__).resolve().parents[2] / "Sources"

# C modules often contain the code of others, which the license of their package does not cover. So each must be listed:
# with its file in NOTICES, or here if it has only the package's own code.
VENDORED = {"CNIOBoringSSL": "boringssl", "CCryptoBoringSSL": "boringssl", "CXKCP": "xkcp", "CNIOAtomics": "ushet"}
NOT_VENDORED = re.compile(r".*Shims|CNIO(Darwin|FreeBSD|Linux|OpenBSD|Posix|WASI|Windows)|CSystem")

# Static libraries of the system, each with a symbol that shows its presence, and its Debian package.
STATIC = {
    "jemalloc": ("mallctl", "libjemalloc-dev"),
    "lua": ("lua_newstate", "liblua5.4-dev"),
    "yaml": ("yaml_parser_initialize", "libyaml-dev"),
}


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def section(title: str, text: str) -> str:
    return f"\n{'=' * 80}\n{title}\n{'=' * 80}\n\n{text.rstrip()}\n"


def linked_modules(build: Path, program: Path) -> set[str]:
    objects = build / "release" / f"{program.name}.product" / "Objects.LinkFileList"
    if not objects.exists():
        sys.exit(f"error: {objects} is missing; run scripts/package without HOLDFAST_BIN")
    return set(re.findall(r"/release/([^/\n]+)\.build/", objects.read_text()))


def swift_sources(build: Path, module: str) -> str:
    """Returns the paths of a module's files, or nothing for a C module."""
    file = build / "release" / f"{module}.build" / "sources"
    return file.read_text() if file.exists() else ""


def has_module(build: Path, checkout: Path, module: str) -> bool:
    sources = swift_sources(build, module)
    return f"/checkouts/{checkout.name}/" in sources if sources else (checkout / "Sources" / module).is_dir()


def package_notice(checkout: Path) -> str:
    """Returns the license of a Swift package, by its name if it is Apache's, and its NOTICE file."""
    licenses = sorted(checkout.glob("LICENSE*"))
    if not licenses:
        sys.exit(f"error: {checkout} has no LICENSE file; find out whether it may be shipped")
    text = licenses[0].read_text()
    if re.match(r"\s*Apache License\s+Version 2\.0", text):
        text = "Apache License 2.0" + (" with Runtime Library Exception" if "Runtime Library Exception" in text else "")
    return "\n\n".join([text, *(notice.read_text().strip("\n") for notice in sorted(checkout.glob("NOTICE*")))])


def swift_packages(build: Path, modules: set[str]) -> list[str]:
    """Returns a section for each package that has one of the modules, and for the code that these have vendored."""
    sections = []
    vendored = set()
    unknown = {module for module in modules if not any(SOURCES.glob(f"*/{module}"))}
    dependencies = json.loads((build / "workspace-state.json").read_text())["object"]["dependencies"]
    for dependency in sorted(dependencies, key=lambda each: each["subpath"]):
        checkout = build / "checkouts" / dependency["subpath"]
        own = {module for module in modules if has_module(build, checkout, module)}
        if not own:
            continue
        unknown -= own
        title = f"{dependency['subpath']} {dependency['state']['checkoutState']['version']}"
        sections.append(section(title, f"{dependency['packageRef']['location']}\n{package_notice(checkout)}"))
        for module in own:
            if module in VENDORED:
                vendored.add(VENDORED[module])
            elif not swift_sources(build, module) and not NOT_VENDORED.fullmatch(module):
                unknown.add(module)
    if unknown:
        sys.exit(f"error: no license is known for the modules {', '.join(sorted(unknown))}; add them to {__file__}")
    return sections + [stored_notice(name) for name in sorted(vendored)]


def stored_notice(name: str) -> str:
    title, text = (NOTICES / f"{name}.txt").read_text().split("\n\n", 1)
    return section(title, text)


def system_libraries(programs: list[Path]) -> list[str]:
    """Returns a section for each static library of the system."""
    symbols = {line.split()[-1] for line in output("nm", "--defined-only", *programs).splitlines() if line}
    if any(symbol.startswith("u_errorName") for symbol in symbols):
        sys.exit("error: the programs contain ICU, whose license is not shipped; find the import of Foundation")
    shared = re.findall(r"\(NEEDED\).*\[lib(.+)\.so", output("readelf", "--dynamic", *programs))
    for module_map in SOURCES.glob("C/*/module.modulemap"):
        for library in re.findall(r'link "(.+)"', module_map.read_text()):
            if library not in STATIC and not any(name.startswith(library) for name in shared):
                sys.exit(f"error: no license is known for the static library {library}; add it to {__file__}")
    return [
        section(
            f"{package.removesuffix('-dev')} {output('dpkg-query', '--show', '--showformat=${Version}', package)}",
            Path("/usr/share/doc", package, "copyright").read_text(),
        )
        for symbol, package in STATIC.values()
        if symbol in symbols
    ]


def main() -> None:
    build, *programs = map(Path, sys.argv[1:])
    modules = {module for program in programs for module in linked_modules(build, program)}
    sections = [stored_notice("swift"), *swift_packages(build, modules), *system_libraries(programs)]
    print((NOTICES / "holdfast.txt").read_text(), *sections, sep="", end="")


if __name__ == "__main__":
    main()
