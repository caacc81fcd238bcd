"""Several clients share the refresh tokens of one session, as the threads of a phone and a thief would."""
from __future__ import annotations

import contextlib
import itertools
import threading
from typing import Any

from resp import Connection
from workloads import Client, Shared

# Tests/Tools/check-history has the same. Every other phone's session ends after a theft.
ID_SECONDS, GRACE_SECONDS = 3, 1
CALLS_MAX = 120


def set_policies(host: str, port: int) -> bool:
    """Returns whether the policies are set. A new cluster needs a moment to reach their level."""
    with contextlib.suppress(OSError), contextlib.closing(Connection(port, host, 5)) as connection:
        for reuse in ("END", "REPORT"):
            rules = ("REFRESH", ID_SECONDS, "GRACE", GRACE_SECONDS, "REUSE", reuse)
            connection.ask("HOLDFAST", "POLICY", "SET", f"phones-{reuse}", *rules)
        return True
    return False


class Phone(Shared):
    @classmethod
    def expect_upgrade(cls, is_upgraded: bool) -> None:
        """REPORT becomes END at the rise to format 7, a moment that no client knows. So an upgrade has only even phones."""
        cls.numbers = itertools.count(2, 2) if is_upgraded else Shared.numbers

    def __init__(self) -> None:
        super().__init__()
        # The ids and refresh tokens that replies have revealed, oldest first.
        self.pairs: list[tuple[str, str]] = []
        self.revealing = threading.Lock()
        self.calls_after_end = 0

    @property
    def is_done(self) -> bool:
        return bool(super().is_done) or self.calls >= CALLS_MAX or self.calls_after_end > 3

    def read(self, reply: list[Any]) -> list[Any]:
        entries = dict(zip(reply[::2], reply[1::2], strict=True))
        if "status" in entries:
            if entries["status"] == "expired" and "refresh" not in entries:
                raise AssertionError(f"the session of {self.name} has expired")
            self.calls_after_end += entries["status"] == "revoked"
            return [entries["status"]]
        pair = (entries["id"], entries["refresh-token"])
        with self.revealing:
            if pair not in self.pairs:
                self.pairs.append(pair)
            return ["pair", self.pairs.index(pair)]

    def use(self, client: Client) -> None:
        if not self.pairs:
            # All clients send the same key, so they get the same session.
            policy = "phones-REPORT" if self.number % 2 else "phones-END"
            words = ["SESSION", "CREATE", self.name, "REQ", self.name, "REFRESH", "POLICY", policy, "IDLE", 0]
            client.call(self, ["login"], words, self.read, errors={"CONFLICT": ["too-late"]})
            return
        # Mostly the newest pair; the one before it is what a phone has after a lost reply.
        which = max(0, len(self.pairs) - 1 - client.chance.choices([0, 1, 2], [40, 12, 1])[0])
        session, token = self.pairs[which]
        kind = client.chance.choices(["refresh", "use", "log-out", "pause"], [60, 60, 1, 2])[0]
        if kind == "refresh":
            client.call(self, [kind, which], ["SESSION", "REFRESH", token], self.read)
        elif kind == "use":
            client.call(self, [kind, which], ["SESSION", "VALIDATE", session], self.read, is_write=False)
        elif kind == "log-out":
            client.call(self, [kind, which], ["SESSION", "REVOKE", token], lambda count: ["count", count])
        else:
            # Offline for longer than the grace period.
            client.stopping.wait(2 * GRACE_SECONDS)
            client.call(self, ["refresh", which], ["SESSION", "REFRESH", token], self.read)

    def finish(self, client: Client) -> None:
        """The newest token and then the first, which must be recognized."""
        for which in (len(self.pairs) - 1, 0) if self.pairs else ():
            client.call(self, ["refresh", which], ["SESSION", "REFRESH", self.pairs[which][1]], self.read)
