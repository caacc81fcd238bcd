"""A client for RESP2 and RESP3 that keeps the type of each reply, so that replies can be compared exactly."""
import contextlib
import socket
from collections.abc import Sequence
from typing import Any, NamedTuple

Command = Sequence[object]


class Reply(NamedTuple):
    kind: str  # the first byte
    value: Any  # bytes, None, or a list of replies; a map's keys and values alternate

    def __repr__(self) -> str:
        return f"{self.kind}{self.value!r}"


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=15)
        self.file = self.socket.makefile("rb")

    def send(self, *commands: Command) -> None:
        request = b""
        for command in commands:
            parts = [part if isinstance(part, bytes) else str(part).encode() for part in command]
            request += b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)
        self.socket.sendall(request)

    def read(self) -> Reply:
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server has closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$*" and text == b"-1":
            return Reply(kind, None)
        if kind in "$=":
            return Reply(kind, self.file.read(int(text) + 2)[:-2])
        if kind in "*~>%":
            return Reply(kind, [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))])
        return Reply(kind, text)

    def close(self) -> None:
        self.file.close()
        self.socket.close()


def ask(port: int, *command: object) -> Reply:
    with contextlib.closing(Connection(port)) as connection:
        connection.send(command)
        return connection.read()
