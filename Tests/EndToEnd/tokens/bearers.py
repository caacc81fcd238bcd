"""Uses an API through docs/examples/gateway/nginx-api.conf."""
import contextlib
import http.client

import requests  # type: ignore[import]
from deployment import COOKIE, Deployment, example, expect_status, page
from harness import NODES, expect, say
from uploads import URL

STRONG_ROUTE = "location /admin { auth_request /holdfast?aal=2; proxy_pass http://127.0.0.1:8080; }\n"


def try_refusals(site: Deployment, token: str) -> None:
    for headers in ({}, {"Cookie": f"{COOKIE}={token}"}, {"X-Session-Subject": "forged"}):
        reply = requests.get(URL, headers=headers, allow_redirects=False, timeout=30)
        expect_status(reply, 401, f"a request with {headers}")
        expect(reply.headers["WWW-Authenticate"].startswith("Bearer "), f"no challenge: {reply.headers}")
    for path in ("/auth/forward", "/auth/token/", "/v1/sessions", "/metrics", "/logins"):
        reply = page("made-up", URL + path)
        expect_status(reply, 401, f"{path} with an unknown token")
        expect('error="invalid_token"' in reply.headers["WWW-Authenticate"], f"{path}: {reply.headers}")
    # The package 'requests' would resolve the dots.
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8000, timeout=30)) as client:
        client.request("GET", "/admin/../login")
        expect(client.getresponse().status == 400, "a path with '..' is passed on")
    expect_status(page(token, URL + "/admin"), 403, "a weak login")
    expect_status(page(site.api("sessions", subject="ada", aal=2)["id"], URL + "/admin"), 200, "a strong login")


def try_bearers(site: Deployment) -> None:
    def post(path: str) -> requests.Response:
        form = {"grant_type": "refresh_token", "refresh_token": pair["refresh_token"], "token": pair["refresh_token"]}
        return requests.post(URL + path, data=form, timeout=30)

    with site.nginx(example("nginx-api.conf", {"location / {": STRONG_ROUTE + "location / {"})):
        pair = site.log_in_app("ada")
        try_refusals(site, pair["access_token"])
        for path in ("/refresh", "/logout"):
            reply = page("expired", URL + path)
            expect((reply.status_code, reply.text) == (200, ""), f"{path} gets {reply.status_code}, as {reply.text!r}")
        with site.failure("crash", "n1"):
            pair = post("/auth/token").json()
            expect(page(pair["access_token"], URL).text == "ada", "a refreshed token is refused while a node is down")
        with site.failure("crash", *NODES[1:]):
            expect_status(page(pair["access_token"], URL), 503, "a request without a quorum")
            expect_status(post("/auth/token"), 503, "a refresh without a quorum")
        expect_status(post("/auth/revoke"), 200, "a logout")
        expect_status(page(pair["access_token"], URL), 401, "a request after the logout")
    say("ok: the example for an API admits only valid bearer tokens, never redirects, and reports an outage as 503")
