"""Searches unencrypted data directories and backups. docs/internals/data-files.md has the formats."""
import contextlib
import pathlib
import shutil
import sqlite3
import struct
import tempfile
from collections.abc import Iterator

import lz4.block  # type: ignore[import]


def rows(database: pathlib.Path) -> Iterator[bytes]:
    """Yields the body of each row. Reads a copy, because the node locks its database."""
    with tempfile.TemporaryDirectory() as folder:
        for path in sorted(database.parent.glob("log.db*"), reverse=True):
            shutil.copy(path, folder)
        with contextlib.closing(sqlite3.connect(f"{folder}/log.db")) as connection:
            for (row,) in connection.execute("SELECT row FROM journal"):
                is_compressed, size = struct.unpack_from("<xB16xI", row)
                yield lz4.block.decompress(row[22:-4], size) if is_compressed else row[22:-4]


def sections(snapshot: bytes) -> Iterator[bytes]:
    offset = 45 + struct.unpack_from("<H", snapshot, 39)[0]
    while snapshot[offset]:
        stored, size = struct.unpack_from("<xII", snapshot, offset)
        section = snapshot[offset + 13:offset + 13 + stored]
        yield section if stored == size else lz4.block.decompress(section, size)
        offset += 13 + stored


def contents(path: pathlib.Path) -> bytes:
    """Returns the bytes of a file or of all files in a directory, each followed by its decompressed data."""
    if path.is_dir():
        return b"".join(contents(each) for each in path.iterdir() if each.name != "ballast")
    data = path.read_bytes()
    if path.name == "log.db":
        return data + b"".join(rows(path))
    if data.startswith((b"hfsn", b"hfbk")):
        return data + b"".join(section for rest in data.split(b"hfsn")[1:] for section in sections(b"hfsn" + rest))
    return data
