"""The real loads: what one worker stores, and what it sends for a visit. Every reply is checked."""
import base64
import itertools
import random

from harness import expect
from resp import Connection, encode, fields

WORKERS = 20
# The shares of the saves that are unchanged, and that change a few bytes in one place. The rest are new.
# Of twenty pages, let one change a counter, one set a flash message and one show it. A flash changes both ends of a
# value. On other pages Flask-Session and Rails save the same value.
UNCHANGED, PATCHED = 0.7, 0.25


class Pages:
    """A middleware reads a session of 2 to 30 KB, and saves it."""

    count, rate, warm_up = 8_000, 300, 10

    def __init__(self, connection: Connection, number: int) -> None:
        self.connection, self.dice = connection, random.Random(number)
        self.values = {f"session:{index}": self.text(2_000, 30_000) for index in range(number, self.count, WORKERS)}
        self.keys = list(self.values)
        for key, value in self.values.items():
            connection.ask("SETEX", key, 1440, value)

    def text(self, least: int, most: int) -> str:
        return base64.b64encode(self.dice.randbytes(self.dice.randint(least, most) * 3 // 4)).decode()

    def visit(self) -> None:
        key, kind, at = self.dice.choice(self.keys), self.dice.random(), self.dice.randrange(1_500)
        old = self.values[key]
        expect(self.connection.ask("GET", key) == old, f"{key} has a wrong value")
        if kind >= UNCHANGED:
            is_new = kind >= UNCHANGED + PATCHED
            self.values[key] = self.text(2_000, 30_000) if is_new else old[:at] + self.text(20, 60) + old[at + 40:]
        self.connection.ask("SETEX", key, 1440, self.values[key])


class Saves(Pages):
    """Each save replaces the whole value, as that of an encrypted session does."""

    expected = b"+OK\r\n"

    def __init__(self, connection: Connection, number: int) -> None:
        super().__init__(connection, number)
        self.texts = [value.encode() for value in self.values.values()]

    def request(self) -> bytes:
        return encode("SETEX", self.dice.choice(self.keys), 1440, self.dice.choice(self.texts))

    def visit(self) -> None:
        self.connection.socket.sendall(self.request())
        expect(self.connection.read() == "OK", "a save has failed")


class Sessions:
    """Each session is used about once a minute. Without a policy, it is a key of Redis whose timeout is restarted."""

    count, rate = 100_000, 1_667

    def __init__(self, connection: Connection, number: int, policy: str) -> None:
        self.connection, self.dice, self.policy = connection, random.Random(number), policy
        # No use is logged in the first minute of a session.
        self.warm_up = 90 if policy else 2
        self.ids: list[str] = []
        for start in range(number * 100, self.count, WORKERS * 100):
            names = [f"user{index}" for index in range(start, start + 100)]
            if policy:
                logins = [("SESSION", "CREATE", name, "POLICY", policy, "IP", "192.0.2.1") for name in names]
                names = [fields(reply)["id"] for reply in connection.ask_all(logins)]
            else:
                connection.ask_all([("SETEX", name, 1800, "x" * 256) for name in names])
            self.ids += names
        self.expected = b"\r\nvalid\r\n" if policy else b"$256\r\n"
        # A second use within the peak would write nothing, so each session has its turn.
        self.turns = itertools.cycle([encode(*self.words(session)) for session in self.dice.sample(self.ids, len(self.ids))])

    def words(self, session: str) -> tuple[object, ...]:
        return ("SESSION", "VALIDATE", session, "IP", "192.0.2.1") if self.policy else ("GETEX", session, "EX", 1800)

    def request(self) -> bytes:
        return next(self.turns)

    def visit(self) -> None:
        reply = self.connection.ask(*self.words(self.dice.choice(self.ids)))
        expect(fields(reply)["status"] == "valid" if self.policy else reply is not None, "a session is lost")
