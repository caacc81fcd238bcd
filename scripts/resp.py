"""A connection to one node, with the scripts' only reader of RESP2 and RESP3."""
import socket
from typing import Any, NamedTuple


def fields(reply):
    """Returns a map, which RESP2 sends as a list, as a dictionary."""
    return dict(zip(reply[::2], reply[1::2], strict=True))


def encode(*words: object) -> bytes:
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts)


class Refused(ConnectionError):
    """An error reply."""


class Connection:
    """Asks one node. Any failure is an OSError."""

    # Name and password, if the cluster has users.
    login = ()

    def __init__(self, port, host="127.0.0.1", timeout=60, tls=None):
        self.socket = socket.create_connection((host, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")
        if self.login:
            self.ask("AUTH", *self.login)

    def ask(self, *words):
        """The reply: a text, a number, None, or a list of these."""
        return self.ask_all([words])[0]

    def ask_all(self, commands):
        """The replies to commands that are sent at once."""
        self.send(*commands)
        return [self.read() for _ in commands]

    def send(self, *commands: Any) -> None:
        self.socket.sendall(b"".join(map(self.encode, commands)))

    @staticmethod
    def encode(words):
        return encode(*words)

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("closed")
        kind, text = chr(line[0]), line[1:-2]
        if kind in "$*" and text == b"-1":
            return self.convert(kind, None)
        if kind in "*~>%":
            return self.convert(kind, [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))])
        return self.convert(kind, self.bulk(int(text)) if kind in "$=" else text)

    def convert(self, kind: str, value: Any) -> Any:
        """Returns the result of `read` for a reply or one of its elements. The arguments are those of `Reply`."""
        if kind == "-":
            raise Refused(value.decode())
        if kind == ":":
            return int(value)
        return value.decode() if isinstance(value, bytes) else value

    def bulk(self, size):
        text = self.file.read(size + 2)
        if len(text) < size + 2:
            raise ConnectionError("closed")
        return text[:-2]

    def close(self):
        self.file.close()
        self.socket.close()


class Reply(NamedTuple):
    kind: str  # The first byte on the wire.
    value: Any  # Bytes, None, or a list of replies. A map's keys and values alternate.

    def __repr__(self) -> str:
        return self.kind + repr(self.value).removeprefix("b")

    @property
    def is_list(self) -> bool:
        return isinstance(self.value, list)


class TypedConnection(Connection):
    """Returns each reply, also an error, as a `Reply`, so that replies can be compared exactly."""

    def __init__(self, port: int) -> None:
        super().__init__(port, timeout=15)

    def convert(self, kind: str, value: Any) -> Reply:
        return Reply(kind, value)
