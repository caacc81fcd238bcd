"""A connection to one node, for scripts that speak RESP2."""
import socket


def fields(reply):
    """Returns a map, which RESP2 sends as a list, as a dictionary."""
    return dict(zip(reply[::2], reply[1::2], strict=True))


class Refused(ConnectionError):
    """An error reply."""


class Connection:
    """Asks one node. Any failure is an OSError."""

    # Name and password, if the cluster has users.
    login = ()

    def __init__(self, port, host="127.0.0.1", timeout=60, tls=None):
        self.socket = socket.create_connection((host, port), timeout)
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
        self.socket.sendall(b"".join(map(self.encode, commands)))
        return [self.read() for _ in commands]

    @staticmethod
    def encode(words):
        parts = [str(word).encode() for word in words]
        return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("closed")
        kind, text = line[:1], line[1:-2].decode()
        if kind == b"-":
            raise Refused(text)
        if kind == b":":
            return int(text)
        if kind == b"*":
            return [self.read() for _ in range(int(text))]
        if kind == b"$":
            return None if text == "-1" else self.bulk(int(text))
        return text

    def bulk(self, size):
        text = self.file.read(size + 2)
        if len(text) < size + 2:
            raise ConnectionError("closed")
        return text[:-2].decode()

    def close(self):
        self.file.close()
        self.socket.close()
