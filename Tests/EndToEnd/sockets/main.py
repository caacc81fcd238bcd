"""Plays the users of docs/examples/Sockets/server.py; see scripts/prove sockets."""
import argparse
import asyncio
import inspect
import os
import pathlib
import runpy
import subprocess
import sys
import tempfile
import time
from typing import Any

from harness import ROOT, say
from resp import fields
from store import NODES, Store, expect, time_request, try_ports
from websockets import connect  # type: ignore

SERVER = str(ROOT / "docs/examples/Sockets/server.py")
INTERVAL, OUTAGE = map(runpy.run_path(SERVER).__getitem__, ("INTERVAL", "OUTAGE"))
HEADERS_OPTION = "additional_headers" if "additional_headers" in inspect.signature(connect).parameters else "extra_headers"
SUBJECTS = 24


class Trial:
    def __init__(self, store: Store, round_trip: float) -> None:
        self.store, self.round_trip = store, round_trip
        self.handshakes = asyncio.Semaphore(16)

    async def open(self, session: dict[str, Any]) -> Any:
        options: dict[str, Any] = {HEADERS_OPTION: {"Cookie": f"session={session['id']}"}, "origin": "http://127.0.0.1:8000"}
        async with self.handshakes, asyncio.timeout(60):
            while True:
                try:
                    socket = await connect(f"ws://127.0.0.1:{self.store.spare_port}", compression=None, **options)
                except ConnectionRefusedError:
                    await asyncio.sleep(0.1)
                else:
                    await self.echo(socket)
                    return socket

    async def echo(self, socket: Any) -> None:
        await socket.send("hello")
        expect(await asyncio.wait_for(socket.recv(), 60), "hello", "an echo")

    async def issue(self, commands: list[list[str]]) -> list[dict[str, Any]]:
        return await asyncio.to_thread(self.store.issue, commands)

    async def closing(self, sockets: list[Any], code: int) -> float:
        """Returns the seconds until all have closed."""
        start = time.monotonic()
        async with asyncio.timeout(2 * OUTAGE):
            for socket in sockets:
                await socket.wait_closed()
                expect(socket.close_code, code, "the close code")
        return time.monotonic() - start

    def expect_soon(self, seconds: float, limit: float, what: str) -> None:
        report = f"{what} within {seconds:.2f} s; the bound is {limit} s and {self.round_trip} s for the round trip"
        expect(seconds <= limit + self.round_trip, True, report)
        say(f"ok: {report}")

    async def survive(self, sockets: list[Any], what: str) -> None:
        # A socket that a step-up closes shows that the server has made a check since.
        (session,) = await self.issue([["CREATE", "user-0"]])
        witness = await self.open(session)
        await self.issue([["ROTATE", session["id"], "AAL", "2"]])
        await self.closing([witness], 1008)
        await asyncio.gather(*map(self.echo, sockets))
        say(f"ok: {len(sockets)} sockets survive {what}")

    async def log_out(self, number: int, sockets: list[Any]) -> float:
        # The logouts meet every phase of the server's checks.
        await asyncio.sleep(number / SUBJECTS * INTERVAL * (1 + len(sockets) // 50))
        await self.echo(sockets[0])
        await asyncio.to_thread(self.store.ask, [["REVOKEALL", f"user-{number}"]])
        return await self.closing(sockets, 1008)

    async def run(self, count: int, is_short: bool) -> None:
        sessions = await self.issue([["CREATE", f"user-{n % SUBJECTS}"] + ["REFRESH"] * (n % 2) for n in range(count)])
        time_request(self.store, [each["handle"] for each in sessions[:4096]])
        sockets = await asyncio.gather(*map(self.open, sessions))
        say(f"ok: {count} sockets are open")
        for _ in range(2):
            sessions = await self.issue([["REFRESH", each["refresh-token"]] if "refresh-token" in each
                                         else ["ROTATE", each["id"], "GRACE", "0"] for each in sessions])
        await self.survive(sockets, "two rotations or refreshes")
        await asyncio.to_thread(lambda: self.store.crash(self.store.tool("leader user-0").strip()))
        await self.survive(sockets, "a killed leader")
        if not is_short:
            await self.stay(sockets)
        times = await asyncio.gather(*(self.log_out(number, sockets[number::SUBJECTS]) for number in range(SUBJECTS)))
        self.expect_soon(max(times), INTERVAL, f"REVOKEALL closes {count} sockets")
        if not is_short:
            await self.other_ends()

    async def stay(self, sockets: list[Any]) -> None:
        """Waits until the server would have given up, had its checks failed since the crash."""
        say(f"waiting {OUTAGE} s ...")
        used, silent = await asyncio.gather(*map(self.open, await self.issue([["CREATE", "idler", "IDLE", "12"]] * 2)))
        for _ in range(OUTAGE):
            await asyncio.gather(self.echo(used), asyncio.sleep(1))
        expect(silent.close_code, 1008, "a silent socket after its idle timeout")
        await self.survive([used, *sockets], "the time for which errors are tolerated; one by TOUCH")

    async def other_ends(self) -> None:
        logins = [["CREATE", f"user-{number}"] for number in range(SUBJECTS)]
        sockets = await asyncio.gather(*map(self.open, await self.issue(logins)))
        await asyncio.to_thread(self.store.end_policy)
        self.expect_soon(await self.closing(sockets, 1008), INTERVAL, "'policy end' closes its sockets")
        sessions = await self.issue(logins)
        sockets = await asyncio.gather(*map(self.open, sessions))
        # With two of four nodes, some groups have a quorum.
        self.store.crash(max(self.store.children))
        start = time.monotonic()
        say(f"two nodes are dead; waiting {OUTAGE} s ...")
        (entries,) = await asyncio.to_thread(self.store.ask, [["ALIVE", *(each["handle"] for each in sessions)]])
        lost = [socket for socket, entry in zip(sockets, entries, strict=True) if entry == "UNAVAILABLE"]
        expect(0 < len(lost) < len(sockets), True, f"errors for some groups, in {entries}")
        await self.closing(lost, 1013)
        self.expect_soon(time.monotonic() - start, OUTAGE, f"{len(lost)} sockets without a quorum close with 1013")
        for socket, session, entry in zip(sockets, sessions, entries, strict=True):
            if socket not in lost:
                expect(fields(entry)["handle"], session["handle"], "the entry of a group with a quorum")
                await self.echo(socket)
        say("ok: the others stay open")


def try_sockets(store: Store, count: int, is_short: bool) -> None:
    settings = {"HOLDFAST_URLS": ",".join(f"http://127.0.0.1:{store.ports[node]['http']}" for node in NODES),
                "HOLDFAST_USER": "app", "HOLDFAST_PASSWORD_FILE": str(store.work / "app"), "PORT": str(store.spare_port)}
    with subprocess.Popen([sys.executable, SERVER], env=settings, stdout=subprocess.DEVNULL) as server:
        try:
            asyncio.run(Trial(store, round_trip=10 if is_short else 1).run(count, is_short))
        finally:
            server.kill()


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/prove sockets")
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--sockets", type=int)
    options = parser.parse_args()
    count = options.sockets or (SUBJECTS if options.short else 5000)
    if count < SUBJECTS:
        parser.error(f"--sockets must be at least {SUBJECTS}")
    os.environ["no_proxy"] = "127.0.0.1"
    with tempfile.TemporaryDirectory(prefix=".build-sockets-", dir=ROOT) as work:
        store = Store(pathlib.Path(work))
        try:
            store.set_up()
            try_ports(store)
            try_sockets(store, count, options.short)
        except Exception:
            store.explain_failure()
            raise
        finally:
            store.stop()


if __name__ == "__main__":
    main()
