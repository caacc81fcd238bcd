"""Checks what the Python backends in docs/examples report about their clients."""
import contextlib
import os
import socket
import sys
from typing import Any

import requests  # type: ignore[import]
from deployment import expect_status
from harness import ROOT, expect, running, say, wait_until
from website import Site, expect_equal

HOME, AWAY = "192.0.2.1", "198.51.100.7"
AGENT = "Zoë's app"


def backend(site: Site, path: str) -> contextlib.AbstractContextManager[int]:
    login = {"HOLDFAST_USER": "backend", "HOLDFAST_PASSWORD_FILE": site.write("password", site.passwords["backend"])}
    return running(site.work, 8080, sys.executable, ROOT / "docs/examples" / path, env=os.environ | login)


def listed(site: Site, subject: str, *names: str) -> list[Any]:
    return [site.api("sessions/list", subject=subject)["sessions"][-1].get(name) for name in names]


def wait_for_address(site: Site, subject: str, address: str, what: str) -> None:
    wait_until(lambda: listed(site, subject, "last_ip") == [address], f"{what} has not passed its address")


def call(path: str, address: str | None, token: str = "", **members: object) -> Any:
    headers = {"User-Agent": AGENT.encode(), "Authorization": f"Bearer {token}",
               "X-Forwarded-For": address and f"forged, {address}"}
    method = "POST" if members else "GET"
    reply = requests.request(method, "http://127.0.0.1:8080" + path, json=members, headers=headers, timeout=30)
    expect_status(reply, 200, path)
    return reply.json()


def try_phones(site: Site) -> None:
    for device_id in (None, ""):
        call("/login", None, user="plain", password="demo", deviceId=device_id)
    expect_equal(listed(site, "plain", "ip"), ["127.0.0.1"], "a login without a proxy and a device")
    for device_id in "aab":
        pair = call("/login", HOME, user="pia", password="demo", device=f"Pixel {device_id}", deviceId=device_id)
    expect_equal(listed(site, "pia", "ip", "agent", "device"), [HOME, AGENT, "Pixel b"], "a login")
    events = site.api("sessions/history", subject="pia")["events"]
    expect_equal([(each["reason"], each["ip"]) for each in events if each["kind"] == "new-device"], [("Pixel b", HOME)],
                 "the new devices")
    call("/me", AWAY, pair["accessToken"])
    wait_for_address(site, "pia", AWAY, "a validation")
    pair = call("/refresh", "203.0.113.9", refreshToken=pair["refreshToken"])
    wait_for_address(site, "pia", "203.0.113.9", "a refresh")
    call("/step-up", AWAY, pair["accessToken"], refreshToken=pair["refreshToken"], code="123456")
    expect_equal(listed(site, "pia", "ip", "aal"), [AWAY, 2], "a step-up")
    say("ok: the backend for phones passes address, agent and device")


def try_sockets(site: Site) -> None:
    site.tool("policy set sockets --places --agent exact")
    session = site.api("sessions", subject="sam", policy="sockets", ip=HOME, agent="Firefox")
    for agent, is_admitted in ((b"Firefox", True), (b"\xff", False)):
        with socket.create_connection(("127.0.0.1", 8080), timeout=30) as client, client.makefile("rb") as reply:
            client.sendall(
                b"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nOrigin: http://127.0.0.1:8000\r\nUser-Agent: %b\r\n"
                b"X-Forwarded-For: forged, %b\r\nCookie: session=%b\r\n\r\n" % (agent, AWAY.encode(), session["id"].encode()))
            expect(b" 101 " in reply.readline(), "the handshake has failed")
            while reply.readline().strip():
                pass
            client.sendall(b"\x81\x82\0\0\0\0hi")
            # The echo, or the close code 1008.
            expect_equal(reply.read(4), b"\x81\x02hi" if is_admitted else b"\x88\x02\x03\xf0", f"a socket of {agent!r}")
    wait_for_address(site, "sam", AWAY, "a handshake")
    say("ok: the server for sockets passes address and agent")


def try_backends(site: Site) -> None:
    site.tool("policy set mobile --preset mobile --places")
    with backend(site, "Phones/backend.py"):
        try_phones(site)
    with backend(site, "Sockets/server.py"):
        try_sockets(site)
