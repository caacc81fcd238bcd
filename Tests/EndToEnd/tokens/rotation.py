"""Lets the gateway replace ids behind the examples, while replies are lost and the application sets cookies too."""
import contextlib
import http.client
import time

from deployment import COOKIE, Deployment
from harness import expect, say, wait_until
from uploads import caddy, nginx, traefik

# Both the age at which an id is due, and the grace period after the new id's first use.
SECONDS = 2
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket"}


def visit(path: str, cookie: str, status: int = 200, method: str = "GET", headers: dict[str, str] | None = None) -> list[str]:
    """Returns the values that the reply gives to the session's cookie."""
    found, values = send(path, cookie, method, headers)
    expect(found == status, f"{method} {path}: expected {status}, found {found}")
    return values


def send(path: str, cookie: str, method: str = "GET", headers: dict[str, str] | None = None) -> tuple[int, list[str]]:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8000, timeout=30)) as client:
        client.request(method, path, headers={"Cookie": f"{COOKIE}={cookie}", **(headers or {})})
        reply = client.getresponse()
        pairs = [line.partition(";")[0].partition("=") for line in reply.headers.get_all("Set-Cookie") or []]
        return reply.status, [value for name, _, value in pairs if name == COOKIE]


def due_ids(site: Deployment, count: int) -> list[str]:
    ids = [site.api("sessions", subject="rita", policy="rotating", aal=1)["id"] for _ in range(count)]
    time.sleep(SECONDS + 0.5)
    return ids


def try_lost_cookies(site: Deployment, name: str) -> None:
    chat, old = due_ids(site, 2)
    visit("/socket", chat, 101, headers=UPGRADE)
    new = visit("/", old)
    expect(len(new) == 1 and new != [old], f"{name}: a page has set {len(new)} new ids")
    time.sleep(2 * SECONDS)
    expect(visit("/", chat), f"{name}: no new id after a WebSocket")
    for method, path in (("GET", "/"), ("GET", "/link?code=1"), ("POST", "/"), ("GET", "/theme")):
        expect(visit(path, old, method=method) == new, f"{name}: {method} {path} does not repeat the lost id")
    visit("/", new[0])
    wait_until(lambda: send("/", old)[0] in (302, 401), f"{name}: the old id outlives the use of the new one")
    visit("/", new[0])
    say(f"ok: behind {name} an id lasts until its successor is used, also after a WebSocket")


def try_own_cookies(site: Deployment, name: str) -> None:
    stepping, offered, leaving = due_ids(site, 3)
    # A copy of the old id may have got this new id, so the step-up must end both.
    for earlier in ([stepping], [offered, *visit("/", offered)]):
        cookies = visit("/account/code", earlier[0])
        expect(len(cookies) == 1, f"{name}: a step-up has set {len(cookies)} ids")
        session = site.api("sessions/validate", id=cookies[0])
        expect(session.get("aal") == 2, f"{name}: the cookie of a step-up gives {session}")
        for ended in earlier:
            expect(send("/", ended)[0] in (302, 401), f"{name}: an earlier id outlives a step-up")
    expect(visit("/account/logout", leaving) == [""], f"{name}: a logout has not deleted the cookie")
    expect(send("/", leaving)[0] in (302, 401), f"{name}: an id outlives its logout")
    say(f"ok: behind {name} the cookies of a step-up and a logout arrive when a new id is due")


def try_rotation(site: Deployment) -> None:
    site.tool(f"policy set rotating --rotate {SECONDS} --grace {SECONDS}")
    for proxy, line in ((nginx, "add_header"), (traefik, "addAuthCookies")):
        with proxy(site, {f"# {line}": line}):
            try_own_cookies(site, proxy.__name__)
            try_lost_cookies(site, proxy.__name__)
    # The example for Caddy passes no new id on.
    with caddy(site, {}):
        try_own_cookies(site, "caddy")
