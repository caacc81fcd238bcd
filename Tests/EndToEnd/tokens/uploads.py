"""Sends large bodies through every example that has a proxy here."""
import contextlib
import hashlib
import json
import os
import time
from collections.abc import Callable, Iterator

import caches
import requests  # type: ignore[import]
from deployment import COOKIE, Deployment, example, expect_status
from harness import expect, running, say, wait_until

URL = "http://127.0.0.1:8000"
# Pages under /photos take 50 MB, and /avatar takes 1 MB.
NGINX_PAGES = """location /photos { client_max_body_size 50m; proxy_pass http://127.0.0.1:8080; }
location /photos/live { client_max_body_size 50m; proxy_request_buffering off; proxy_pass http://127.0.0.1:8080; }
"""
Proxy = contextlib.AbstractContextManager[object]


def nginx(site: Deployment, changes: dict[str, str]) -> Proxy:
    return site.nginx(example("nginx.conf", {"location /admin {": NGINX_PAGES + "location /admin {", **changes}))


def caddy(site: Deployment, changes: dict[str, str]) -> Proxy:
    limits = ":8000 {\nrequest_body /photos* {\nmax_size 50MB\n}\nrequest_body /avatar {\nmax_size 1MB\n}"
    site.write("Caddyfile", "{\nadmin off\ndefault_bind 127.0.0.1\n}\n" + example("Caddyfile", {":8000 {": limits, **changes}))
    return running(site.work, 8000, "caddy", "run")


@contextlib.contextmanager
def traefik(site: Deployment, changes: dict[str, str]) -> Iterator[None]:
    (site.work / "traefik").mkdir(exist_ok=True)
    site.write("traefik/check.yml", example("traefik.yml", {"https://localhost:7401": "http://127.0.0.1:7400", **changes}))
    site.write("traefik/balancer.yml", example("traefik-balancer.yml", {}))
    routers = {name: {"rule": f"PathPrefix(`{path}`)", "middlewares": chain, "entryPoints": ["web"], "service": "app"}
               for name, path, chain in (("all", "/", ["holdfast"]), ("avatar", "/avatar", ["holdfast", "small"]),
                                         ("account", "/account", ["holdfast-account"]))}
    site.write("traefik/site.yml", json.dumps({"http": {
        "routers": routers, "middlewares": {"small": {"buffering": {"maxRequestBodyBytes": 1_000_000}}},
        "services": {"app": {"loadBalancer": {"servers": [{"url": "http://127.0.0.1:8080"}]}}}}}))
    with running(site.work, 8000, "traefik", "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
                 "--entryPoints.web.address=127.0.0.1:8000", "--entryPoints.holdfast.address=127.0.0.1:7400",
                 "--entryPoints.holdfast.forwardedHeaders.trustedIPs=127.0.0.1", "--providers.file.directory=traefik"):
        wait_until(lambda: requests.get(URL, timeout=30).status_code in (200, 401), "Traefik has not read its files")
        yield


def introspecting_nginx(site: Deployment, changes: dict[str, str]) -> Proxy:
    last = "proxy_set_header X-Forwarded-For $remote_addr;"
    return caches.nginx(site, {last: last + NGINX_PAGES, **changes})


def try_bodies(site: Deployment, name: str, uses_cookie: bool) -> None:
    def send(path: str, body: bytes, manner: str, token: str = "") -> requests.Response:
        def pieces() -> Iterator[bytes]:
            for start in range(0, len(body), 1_000_000):
                # Together longer than any timeout of a check.
                time.sleep(1.1 if manner == "slow" else 0)
                yield body[start:start + 1_000_000]

        # A new session each time, so that no cache spares the check.
        token = token or site.api("sessions", subject="alice")["id"]
        headers = {"Cookie": f"{COOKIE}={token}"} if uses_cookie else {"Authorization": f"Bearer {token}"}
        headers |= {"Content-Type": "application/x-www-form-urlencoded"}
        headers |= {"Expect": "100-continue"} if manner == "expecting" else {}
        data = pieces() if manner in ("chunked", "slow") else body
        return requests.post(URL + path, data=data, headers=headers, allow_redirects=False, timeout=60)

    large = os.urandom(30_000_000)
    small = large[:3_000_000]
    for path in ("/photos", "/photos/live"):
        for manner, body in (("whole", large), ("chunked", large), ("expecting", large), ("slow", small)):
            reply = send(path, body, manner)
            expect_status(reply, 200, f"{name}, {path}, {manner}")
            expect(reply.text == hashlib.sha256(body).hexdigest(), f"{name}, {path}, {manner}: the body has changed")
    for manner in ("whole", "chunked"):
        expect_status(send("/avatar", small[:500_000], manner), 200, f"{name}, below the page's limit, {manner}")
        # Apache does not apply LimitRequestBody to a request that it passes on.
        if name != "apache":
            expect_status(send("/avatar", small[:1_100_000], manner), 413, f"{name}, above the page's limit, {manner}")
        status = send("/photos", small[:1_100_000], manner, token="made-up").status_code
        expect(status in (302, 401), f"{name}, without a session, {manner}: found {status}")
    for length in (8000, 300_000):
        status = send("/photos?" + "a" * length, b"a", "whole").status_code
        expect(status == 200 or length > 8000 and status in (414, 431, 503), f"{name}, a URI of {length} bytes: found {status}")
    expect_status(send("/photos", b"a", "whole"), 200, f"{name}, after a URI that is too long")
    say(f"ok: {name} passes large and streamed bodies, within the limits of its pages")


def try_uploads(site: Deployment) -> None:
    gateways = (nginx, caddy, traefik)
    proxies: list[Callable[[Deployment, dict[str, str]], Proxy]] = [*gateways, introspecting_nginx, caches.apache]
    for proxy in proxies:
        with proxy(site, {}):
            try_bodies(site, proxy.__name__, uses_cookie=proxy in gateways)
