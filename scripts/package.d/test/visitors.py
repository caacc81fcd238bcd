"""Logins and logouts through a proxy in a container. No request may fail, and none is repeated here."""
import itertools
import os
import secrets
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from clients import USER, entry, resp
from common import expect, log, processes, wait_for
from network import CLONE_NEWNET, libc

# Holdfast recognizes Django's sessions by this.
PREFIX = ":1:django.contrib.sessions.cache"


def proxy_network() -> Path:
    """Returns the network namespace of the only 'holdfast proxy' in this box."""
    found = processes(b"holdfast\0proxy\0")
    expect(len(found) == 1, f"{len(found)} proxies run, not one")
    return found[0] / "ns/net"


class Visitors:
    """Each has a session of Holdfast's own, and a key such as a middleware writes."""

    def __init__(self, password: str) -> None:
        self.password, self.numbers = password, itertools.count()
        self.live: list[tuple[str, str]] = []
        self.ended: list[tuple[str, str]] = []
        self.failures: list[str] = []

    def connect(self) -> resp.Connection:
        own, other = (os.open(path, os.O_RDONLY) for path in ("/proc/thread-self/ns/net", proxy_network()))
        try:
            expect(libc.setns(other, CLONE_NEWNET) == 0, "cannot enter the proxy's network")
            connection = resp.Connection(6379, timeout=15)
        finally:
            libc.setns(own, CLONE_NEWNET)
            os.close(own)
            os.close(other)
        connection.ask("AUTH", USER, self.password)
        return connection

    def log_in(self, connection: resp.Connection) -> None:
        session = entry(connection.ask("SESSION", "CREATE", f"user{next(self.numbers)}", "IDLE", 7200), "id")
        key = PREFIX + secrets.token_hex(16)
        connection.ask("SETEX", key, 7200, "user")
        self.live.append((session, key))

    def log_out(self, connection: resp.Connection) -> None:
        session, key = self.live.pop(0)
        connection.ask("SESSION", "REVOKE", session)
        connection.ask("DEL", key)
        self.ended.append((session, key))

    def visit(self, logins: int, logouts: int) -> None:
        with closing(self.connect()) as connection:
            for action in [self.log_in] * logins + [self.log_out] * logouts:
                action(connection)

    @contextmanager
    def load(self) -> Iterator[None]:
        done = threading.Event()

        def work() -> None:
            with closing(self.connect()) as connection:
                while not done.wait(0.05):
                    try:
                        for action in self.log_in, self.log_in, self.log_out:
                            action(connection)
                    except OSError as error:
                        log.write(f"load: {error!r}")
                        self.failures.append(repr(error))

        threads = [threading.Thread(target=work, daemon=True) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            self.expect_service()
            yield
            self.expect_service()
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def expect_service(self) -> None:
        goal = len(self.ended) + 20
        wait_for("further logouts", lambda: self.failures or len(self.ended) >= goal)
        expect(not self.failures, f"{len(self.failures)} requests have failed, first with {self.failures[:1]}")

    def expect_state(self) -> None:
        """Fails unless all logins and logouts hold."""
        with closing(self.connect()) as connection:
            for visitors, is_live in (self.live, True), (self.ended, False):
                wrong = 0
                for session, key in visitors:
                    reply, count = connection.ask_all([("SESSION", "VALIDATE", session, "NOTOUCH"), ("EXISTS", key)])
                    wrong += (entry(reply, "status") == "valid", count == 1) != (is_live, is_live)
                expect(wrong == 0, f"{wrong} of {len(visitors)} {'logins are lost' if is_live else 'logouts are undone'}")

    def __str__(self) -> str:
        return f"{len(self.live) + len(self.ended)} logins and {len(self.ended)} logouts"
