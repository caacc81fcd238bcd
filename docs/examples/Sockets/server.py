"""An echo server whose WebSockets end with their sessions. docs/guides/sockets.md explains it.

    python3 docs/examples/Sockets/server.py                      # on ws://127.0.0.1:8080

It needs Python 3.11 and the package websockets. Its settings, with examples:

    ORIGIN=https://app.example                                   # the page that opens the sockets
    HOLDFAST_URLS=https://10.0.0.1:7401,https://10.0.0.2:7401 SSL_CERT_FILE=ca.pem
    HOLDFAST_USER=web HOLDFAST_PASSWORD_FILE=/run/secrets/holdfast
"""

import asyncio
import base64
import http.client
import json
import os
import random
import re
import time
import urllib.error
import urllib.request
from dataclasses import dataclass
from typing import Any

from websockets import ConnectionClosed, serve  # type: ignore

INTERVAL, OUTAGE = 2, 30  # seconds between checks, and without a successful one
LOG_IN, TRY_LATER = 1008, 1013
URLS = os.environ.get("HOLDFAST_URLS", "http://127.0.0.1:7401").split(",")
HEADERS = {"Content-Type": "application/json"}
if user := os.environ.get("HOLDFAST_USER"):
    with open(os.environ["HOLDFAST_PASSWORD_FILE"]) as file:
        HEADERS["Authorization"] = "Basic " + base64.b64encode(f"{user}:{file.read().splitlines()[0]}".encode()).decode()


@dataclass(eq=False)
class Watch:
    handle: str
    logged_in_at: int
    deadline: asyncio.Timeout
    close_code: int = TRY_LATER
    is_used: bool = False


watches: set[Watch] = set()
failed_at = dict.fromkeys(URLS, 0.0)


def holdfast(operation: str, **members: Any) -> dict[str, Any]:
    """Returns the reply, or the problem of an invalid session; nothing if no node answers."""
    # A node that hangs should delay only one check.
    for url in sorted(random.sample(URLS, len(URLS)), key=lambda url: failed_at[url]):
        request = urllib.request.Request(f"{url}/v1/sessions/{operation}", json.dumps(members).encode(), HEADERS)
        try:
            try:
                # Longer than a node waits for a group without a leader.
                with urllib.request.urlopen(request, timeout=7) as reply:
                    return dict(json.load(reply))
            except urllib.error.HTTPError as error:
                problem = dict(json.load(error))
                if "session" in problem:
                    return problem
                print("holdfast:", problem["detail"], flush=True)
        except (OSError, ValueError, http.client.HTTPException) as error:
            failed_at[url] = time.monotonic()
            print("holdfast:", error, flush=True)
    return {}


async def check(batch: list[Watch], touch: bool) -> None:
    start = asyncio.get_running_loop().time()
    reply = await asyncio.to_thread(holdfast, "alive", handles=[watch.handle for watch in batch], touch=touch)
    for watch, entry in zip(batch, reply.get("sessions", [{"status": "unavailable"}] * len(batch)), strict=True):
        if watch not in watches or watch.deadline.expired():
            continue
        if entry["status"] == "unavailable":
            watch.is_used |= touch
        elif entry["status"] == "alive" and entry["logged_in_at"] == watch.logged_in_at:
            watch.handle = entry["handle"]
            watch.deadline.reschedule(start + OUTAGE)
        else:
            watch.close_code = LOG_IN
            watch.deadline.reschedule(start)


async def check_all() -> None:
    checks = []
    for touch in (False, True):
        chosen = [watch for watch in watches if watch.is_used == touch]
        checks += [check(chosen[first:first + 4096], touch) for first in range(0, len(chosen), 4096)]
    for watch in watches:
        watch.is_used = False
    await asyncio.gather(*checks)


async def echo(socket: Any) -> None:
    # Before version 14 of websockets, a socket has no `request`.
    headers = socket.request.headers if hasattr(socket, "request") else socket.request_headers
    cookie = re.search(r"(?:^|; )session=([^;]*)", "; ".join(headers.get_all("Cookie")))
    # Only the reverse proxy can connect, and it writes the last entry. Others may be forged.
    address = ",".join(headers.get_all("X-Forwarded-For")).rpartition(",")[2].strip() or socket.remote_address[0]
    agent = " ".join(headers.get_all("User-Agent")).encode(errors="surrogateescape").decode(errors="replace")
    session = await asyncio.to_thread(holdfast, "validate", id=cookie[1] if cookie else "", ip=address, agent=agent or None)
    if session.get("status") != "valid":
        await socket.close(LOG_IN if session else TRY_LATER)
        return
    watch = Watch(session["handle"], session["logged_in_at"], asyncio.timeout(OUTAGE))
    watches.add(watch)
    try:
        async with watch.deadline:
            async for message in socket:
                watch.is_used = True
                await socket.send(message)
    except (TimeoutError, ConnectionClosed):
        pass
    finally:
        watches.remove(watch)
    await socket.close(watch.close_code)


async def main() -> None:
    # Browsers send the cookie for any page that opens a socket, so accept only our own.
    origins: list[Any] = [os.environ.get("ORIGIN", "http://127.0.0.1:8000")]
    async with serve(echo, "127.0.0.1", int(os.environ.get("PORT", "8080")), origins=origins):
        while True:
            await asyncio.gather(check_all(), asyncio.sleep(INTERVAL))


if __name__ == "__main__":
    asyncio.run(main())
