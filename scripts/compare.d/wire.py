"""A connection that keeps the type of each reply, in RESP2 and RESP3."""
import socket
from typing import Any, NamedTuple

Command = list[bytes]


class Reply(NamedTuple):
    kind: str  # The first byte on the wire.
    value: Any  # Bytes, None, or a list of replies. A map lists its keys and values in turn.

    def __repr__(self) -> str:
        return self.kind + repr(self.value).removeprefix("b")

    @property
    def is_list(self) -> bool:
        return isinstance(self.value, list)


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=15)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def send(self, *commands: Command) -> None:
        self.socket.sendall(b"".join(
            b"*%d\r\n" % len(command) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in command) for command in commands
        ))

    def read(self) -> Reply:
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$=*" and text == b"-1":
            return Reply(kind, None)
        if kind in "$=":
            return Reply(kind, self.file.read(int(text) + 2)[:-2])
        if kind in "*~>%":
            return Reply(kind, [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))])
        return Reply(kind, text)

    def ask(self, *command: bytes) -> Reply:
        self.send(list(command))
        return self.read()

    def close(self) -> None:
        self.file.close()
        self.socket.close()
