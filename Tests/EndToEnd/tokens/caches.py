"""Runs the examples of docs/guides/introspection.md."""
import base64
import contextlib
import secrets
import time
import urllib.parse

from deployment import CACHE_SECONDS, NODES, Deployment, example, expect_status, page
from harness import expect, running, say

URL = "http://127.0.0.1:8000/introspected"
IDLE_SECONDS = 6
GRACE_SECONDS = 3


def apache(site: Deployment, edits: dict[str, str] | None = None) -> contextlib.AbstractContextManager[int]:
    text = example("introspection-apache.conf", {
        "/etc/apache2": str(site.work), "PASSWORD": site.passwords["gateway"], "PASSPHRASE": secrets.token_hex(),
        **(edits or {})})
    modules = ["mpm_event", *text.partition("# Modules:")[2].splitlines()[0].split()]
    lines = [f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so" for name in modules]
    lines += ["ServerName localhost", "PidFile apache.pid", "ErrorLog apache.log", "User nobody", "Group nogroup", text]
    # The workers read ca.pem.
    site.work.chmod(0o711)
    path = site.write("apache.conf", "\n".join(lines))
    return running(site.work, 8000, "/usr/sbin/apache2", "-DFOREGROUND", "-d", site.work, "-f", path)


def nginx(site: Deployment, edits: dict[str, str] | None = None) -> contextlib.AbstractContextManager[int]:
    # A killed nginx leaves its socket behind.
    (site.work / "introspection.sock").unlink(missing_ok=True)
    site.write("introspection.js", example("introspection.js", {}))
    changes = dict.fromkeys(("/run/", "/etc/nginx/", "/var/lib/nginx/"), f"{site.work}/")
    changes["dXNlcjpwYXNzd29yZA=="] = base64.b64encode(f"gateway:{site.passwords['gateway']}".encode()).decode()
    return site.nginx(example("introspection-nginx.conf", changes | (edits or {})))


def try_cache(site: Deployment, outage_status: int) -> None:
    def log_in(**members: object) -> str:
        return site.api("sessions", subject="alice", **members)["id"]

    def expect_page(token: str, what: str) -> None:
        reply = page(token, URL)
        expect(reply.text == "alice", f"{what}: {reply} {reply.text}")

    active = log_in(idle=IDLE_SECONDS)
    for _ in range(3 * IDLE_SECONDS * 2):
        expect_page(active, "an active user")
        time.sleep(0.5)
    expect_status(page("made-up", URL), 401, "a made-up id")
    for subject in ("zoë lee", " alice", "alice ", "alice\n", "alice\0", "ann\nlee"):
        reply = page(site.api("sessions", subject=subject)["id"], URL)
        is_refused = reply.status_code in (401, 403) and subject != "zoë lee"
        expect(is_refused or urllib.parse.unquote(reply.content) == subject, f"{subject!r} arrives as {reply.text!r}")
    large = log_in(fields={"scope": "a" * 20_000})
    expect_page(large, "a reply that is too large for Apache's cache")

    rotated = log_in()
    successor = site.api("sessions/rotate", id=rotated, grace=GRACE_SECONDS)["id"]
    expect_page(rotated, "a rotated id in its grace period")
    time.sleep(GRACE_SECONDS)
    expect_status(page(rotated, URL), 401, "a rotated id after its grace period")

    expect_page(successor, "its successor")
    site.api("sessions/revoke", token=successor)
    expect_page(successor, "a revoked id that must still be in the cache")
    time.sleep(CACHE_SECONDS)
    expect_status(page(successor, URL), 401, "a revoked id after the cache's time")

    uncached = log_in()
    with site.failure("crash", *NODES):
        expect_status(page(uncached, URL), outage_status, "an outage")
    expect_page(uncached, "after an outage")
    logs = "".join(log.read_text() for log in site.work.glob("*.log"))
    expect(not any(token in logs for token in (active, large, rotated, successor, uncached)), "the proxy has logged an id")


def try_introspection(site: Deployment) -> None:
    for proxy, outage_status in ((nginx, 503), (apache, 401)):
        with proxy(site):
            try_cache(site, outage_status)
        say(f"ok: {proxy.__name__} keeps an active user logged in, and refuses rotated and revoked ids in time")
