"""Sends bad proofs as fast as it can, beside honest apps."""
import base64
import collections
import hashlib
import http.client
import itertools
import json
import secrets
import ssl
import time

from apps import TOKEN_URL, App, DPoPApp, repeating, summary
from deployment import URL, Deployment, expect_status
from harness import expect, say
from requests_oauth2client import DPoPKey  # type: ignore[import]

SECONDS = 15
SENDERS = 16


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def proof(key: DPoPKey, token: str, url: str = TOKEN_URL) -> str:
    return str(key.proof("POST", url, nonce=encode(hashlib.sha256(f"holdfast challenge {token}".encode()).digest()[:16])))


def bad_proofs(key: DPoPKey, token: str) -> dict[str, str]:
    header, claims, _ = proof(key, token).split(".")
    unsigned = encode(json.dumps({"typ": "dpop+jwt", "alg": "none", "jwk": dict(key.public_jwk)}).encode())
    return {
        "no proof": "", "malformed": "a.b.c", "oversized": f"{header}.{'A' * 7000}.A", "unsigned": f"{unsigned}.{claims}.",
        "wrong signature": f"{header}.{claims}.{encode(secrets.token_bytes(64))}",
        "another algorithm": proof(DPoPKey.generate("ES384"), token), "another key": proof(DPoPKey.generate(), token),
        "another token": proof(key, "other"), "another URL": proof(key, token, URL + "/other"),
    }


class Sender:
    def __init__(self, site: Deployment, address: str, attempts: list[tuple[str, str, str]]) -> None:
        self.attempts = itertools.cycle(attempts)
        self.statuses: collections.Counter[int] = collections.Counter()
        context = ssl.create_default_context(cafile=site.work / "site.pem")
        self.connection = http.client.HTTPSConnection("localhost", 8000, timeout=30, source_address=(address, 0), context=context)

    def step(self) -> None:
        token, flaw, text = next(self.attempts)
        headers = {"Content-Type": "application/x-www-form-urlencoded"} | ({"DPoP": text} if text else {})
        self.connection.request("POST", "/auth/token", f"grant_type=refresh_token&refresh_token={token}", headers)
        reply = self.connection.getresponse()
        body = reply.read()
        expect(reply.status in (400, 429), f"{flaw}: {reply.status} {body!r}")
        self.statuses[reply.status] += 1


def try_flood(site: Deployment) -> None:
    owner = DPoPApp(site, "owner")
    real = owner.token.refresh_token
    # Half of them have the handle of the real session.
    made_up = [real[:at] + secrets.token_hex(4) + real[at + 8:] for at in (10, 45) * 20]
    before = site.api("sessions/list", subject="owner")
    for network, (name, tokens) in enumerate({"made-up tokens": made_up, "a real token": [real]}.items(), 1):
        attempts = [(token, flaw, text) for token in tokens for flaw, text in bad_proofs(owner.key, token).items()]
        senders = [Sender(site, f"127.{network}.{number}.1", attempts) for number in range(SENDERS)]
        apps: list[App] = [DPoPApp(site, f"honest-{number}") for number in range(3)]
        with repeating(sender.step for sender in senders), repeating(app.step for app in apps):
            time.sleep(SECONDS)
        expect(all(app.refreshes >= SECONDS / 2 and not app.outages for app in apps), f"beside {name}: {summary(apps)}")
        expect(site.api("sessions/list", subject="owner") == before, f"bad proofs for {name} have changed the session")
        statuses = {status: sum(sender.statuses[status] for sender in senders) for status in (400, 429)}
        say(f"ok: bad proofs for {name} in {SECONDS} s: {statuses}; other apps: {summary(apps)}")
    # The nodes limit the refusals for a session in each second.
    time.sleep(2)
    owner.refresh()
    expect_status(owner.page(), 200, "the token's owner after the flood")
