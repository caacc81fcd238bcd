"""Sends the same commands to a redis-server and to a node, and compares the replies."""
import contextlib
import re
from collections.abc import Callable, Sequence

from harness import expect
from resp import Reply, TypedConnection
from stores import REFERENCE

Command = Sequence[object]


def pairs(reply: Reply) -> list[tuple[Reply, Reply]]:
    return sorted(zip(reply.value[::2], reply.value[1::2], strict=True))


def hello(reply: Reply) -> object:
    return [(name, value) for name, value in pairs(reply) if name.value not in (b"holdfast", b"version", b"id")]


def config(reply: Reply) -> object:
    return [(name, sorted(value.value) if name.value == b"notify-keyspace-events" else value) for name, value in pairs(reply)]


# The part of a reply that must be equal, if that is not all of it.
VIEWS: dict[str, Callable[[Reply], object]] = {
    # The order is unspecified.
    "HGETALL": pairs,
    "HKEYS": lambda reply: sorted(reply.value),
    "KEYS": lambda reply: sorted(reply.value),
    "SMEMBERS": lambda reply: sorted(reply.value),
    "CONFIG GET": config,
    # These describe the server. Clients choose their mode by the compared parts.
    "HELLO": hello,
    "INFO": lambda reply: re.findall(rb"(?m)^(?:role|redis_mode):\w+", reply.value),
    "CLIENT ID": lambda _: None,
    # In minutes: the two servers do not run a command at the same time.
    "TTL": lambda reply: min(int(reply.value), 0) or round(int(reply.value) / 60),
}


def view(command: Command, reply: Reply) -> object:
    for name, part in VIEWS.items():
        if name.split() == list(command[: len(name.split())]) and reply.kind != "-":
            return reply.kind, part(reply)
    return reply


class Pair:
    """One connection to each of the two servers."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.connections = TypedConnection(REFERENCE), TypedConnection(port)
        self.compared = 0

    def send(self, *commands: Command) -> None:
        for connection in self.connections:
            connection.send(*commands)

    def read(self) -> list[Reply]:
        return [connection.read() for connection in self.connections]

    def check(self, is_equal: bool, command: Command, replies: list[Reply]) -> None:
        self.compared += 1
        expect(is_equal, f"{command!r:.200}: Redis replies {replies[0]!r:.300}, port {self.port} replies {replies[1]!r:.300}")

    def __call__(self, *command: object, fails: bool = False) -> Reply:
        """Returns the reply of Redis. It must be an error if and only if `fails`."""
        return self.pipeline(command, fails=fails)[0]

    def pipeline(self, *commands: Command, fails: bool = False) -> list[Reply]:
        self.send(*commands)
        results = []
        for command in commands:
            redis, node = replies = self.read()
            self.check(view(command, redis) == view(command, node) and (redis.kind == "-") == fails, command, replies)
            results.append(redis)
        return results

    def probe(self, *command: object) -> None:
        """Sends a command that both must refuse, with any text."""
        self.send(command)
        replies = self.read()
        self.check(all(reply.kind == "-" for reply in replies), command, replies)

    def ignore(self, *command: object) -> None:
        """Sends a command whose reply the client ignores."""
        self.send(command)
        self.read()

    def check_not_revived(self, key: str) -> None:
        """After a late save the key must exist in Redis only."""
        self.send(("EXISTS", key))
        replies = self.read()
        self.check(replies == [Reply(":", b"1"), Reply(":", b"0")], ("EXISTS", key), replies)
        self.ignore("DEL", key)

    def publish(self, channel: str, message: bytes) -> None:
        """Publishes to two subscribers. A node counts only its own, which is one."""
        self.send(("PUBLISH", channel, message))
        replies = self.read()
        self.check(replies == [Reply(":", b"2"), Reply(":", b"1")], ("PUBLISH", channel), replies)

    def receive(self, last: str | bytes) -> None:
        """Reads the next message of a subscription, which must end with `last`."""
        redis, node = replies = self.read()
        wanted = last.encode() if isinstance(last, str) else last
        self.check(redis == node and redis.value[-1].value == wanted, ("message", last), replies)

    def skip_until(self, last: str) -> None:
        """Drops the messages of a subscription, up to the one that ends with `last`."""
        for connection in self.connections:
            while connection.read().value[-1].value != last.encode():
                pass

    def scan(self, pattern: str) -> list[bytes]:
        """Compares the keys of a whole scan: cursors and pages differ."""
        found = []
        for connection in self.connections:
            cursor, keys = b"", set()
            while cursor != b"0":
                connection.send(("SCAN", cursor or 0, "MATCH", pattern, "COUNT", 100))
                reply = connection.read()
                expect(reply.kind == "*", f"SCAN: {reply}")
                cursor = reply.value[0].value
                keys |= set(reply.value[1].value)
            found.append(Reply("*", sorted(keys)))
        self.check(found[0] == found[1], ("SCAN", pattern), found)
        return [key.value for key in found[0].value]


class Servers(contextlib.ExitStack):
    """The connections of one replay: to one node, and for a second instance of the application to another."""

    def __init__(self, port: int, other_port: int, is_spread: bool) -> None:
        super().__init__()
        self.ports = port, other_port
        self.is_spread = is_spread
        self.pairs: list[Pair] = []

    def connect(self, instance: int = 0) -> Pair:
        pair = Pair(self.ports[instance])
        self.pairs.append(pair)
        for connection in pair.connections:
            self.callback(connection.close)
        return pair
