"""manuals.py SOURCE TARGET: corrects the pages that generate-manual has written to SOURCE, and stores them in TARGET.

The generator joins a page's name with dots, but 'man holdfast keys' looks for holdfast-keys. It lists subcommands without
their summaries, and claims exit codes that the programs describe better.
"""
import gzip
import re
import sys
from pathlib import Path


def summary(page: str) -> str:
    return str(re.findall(r'^\.Nd "(.*)"$', page, re.MULTILINE)[0])


def correct(name: str, pages: dict[str, str]) -> str:
    text = re.split(r'^\.Sh "EXIT STATUS"$', pages[name], flags=re.MULTILINE)[0]
    text = re.sub(r"\n\n+", "\n.Pp\n", text)
    text = re.sub(r"^\.Dt .*\n\.Os$", f".Dt {name.upper().replace('.', '-')} 1\n.Os Holdfast", text, flags=re.MULTILINE)
    text = re.sub(r"^\.Nm .*$", f".Nm {name.replace('.', '-')}", text, count=1, flags=re.MULTILINE)
    text = text.replace(".Sh SYNOPSIS\n.Nm\n", f'.Sh SYNOPSIS\n.Nm "{name.replace(".", " ")}"\n')
    subcommands = sorted(other for other in pages if other.rpartition(".")[0] == name)
    if subcommands:
        items = "".join(f".It Xr {other.replace('.', '-')} 1\n\\&{summary(pages[other])}\n" for other in subcommands)
        text += f".Sh SUBCOMMANDS\n.Bl -tag -width 6n\n{items}.El\n"
    else:
        text = text.replace(".Ar subcommand\n", "")
    related = name.rpartition(".")[0] or ("holdfastd" if name == "holdfast" else "holdfast")
    return f'{text}.Sh "SEE ALSO"\n.Xr {related.replace(".", "-")} 1\n'


def main() -> None:
    source, target = map(Path, sys.argv[1:])
    pages = {file.stem: file.read_text() for file in source.glob("*.1") if not file.stem.endswith(".help")}
    for name in pages:
        (target / f"{name.replace('.', '-')}.1.gz").write_bytes(gzip.compress(correct(name, pages).encode(), mtime=0))


if __name__ == "__main__":
    main()
