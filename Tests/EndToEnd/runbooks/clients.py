"""An application of the cluster: it logs people in and out, and remembers what was acknowledged."""
import contextlib
import pathlib
import ssl
import uuid
from collections.abc import Sequence
from typing import Any

from resp import Connection, fields
from shell import expect, wait

CLUSTER_PORT, STANDALONE_PORT = 7101, 7201
# Enough for logins and logouts in every group.
SUBJECTS = 120


class Client:
    def __init__(self) -> None:
        # With an authority, the client uses TLS.
        self.authority: pathlib.Path | None = None
        self.login: tuple[str, ...] = ()
        self.live: list[str] = []
        self.ended: list[str] = []

    def ask_all(self, host: str, commands: Sequence[Sequence[object]], port: int = STANDALONE_PORT) -> list[Any]:
        tls = ssl.create_default_context(cafile=self.authority) if self.authority else None
        with contextlib.closing(Connection(port, host, 30, tls)) as connection:
            if self.login:
                connection.ask("AUTH", *self.login)
            return connection.ask_all(commands)

    def ask(self, host: str, *arguments: object, port: int = STANDALONE_PORT) -> Any:
        return self.ask_all(host, [arguments], port)[0]

    def refusal(self, host: str, *arguments: object) -> str:
        """Returns why a command fails; empty if it succeeds."""
        try:
            self.ask(host, *arguments)
        except OSError as error:
            return str(error)
        return ""

    def log_in(self, host: str) -> None:
        logins = [("SESSION", "CREATE", f"user-{n}", "REQ", uuid.uuid4(), "IDLE", 86400) for n in range(SUBJECTS)]
        self.live += [fields(each)["id"] for each in wait(lambda: self.ask_all(host, logins), f"logins succeed at {host}")]

    def log_out(self, host: str) -> None:
        """Ends every third session."""
        ending = self.live[::3]
        wait(lambda: self.ask_all(host, [("SESSION", "REVOKE", each) for each in ending]), f"logouts succeed at {host}")
        del self.live[::3]
        self.ended += ending

    def check(self, host: str) -> None:
        sessions = self.live + self.ended
        replies = wait(lambda: self.ask_all(host, [("SESSION", "VALIDATE", each) for each in sessions]), f"{host} serves")
        valid = {each for each, reply in zip(sessions, replies, strict=True) if fields(reply)["status"] == "valid"}
        lost, revived = set(self.live) - valid, valid & set(self.ended)
        expect(not lost and not revived, f"all logins and logouts at {host}; {len(lost)} and {len(revived)} are lost")
