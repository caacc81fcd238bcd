"""Runs docs/examples/webhooks/relay.py against a receiver that uses the package standardwebhooks."""
import base64
import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

from deployment import NODES
from harness import ROOT, expect, say, wait_until
from standardwebhooks import Webhook, WebhookVerificationError  # type: ignore[import]
from website import Handler, Site, expect_equal, serving

SECRET, WRONG_SECRET = ("whsec_" + base64.b64encode(os.urandom(32)).decode() for _ in range(2))
DEVICE = 'Zoë\'s "phone"'
OWNER, THIEF = "192.0.2.10", "203.0.113.66"


class Receiver(Handler):
    status = 204
    # A rate limit: every third request is refused.
    is_limited = False
    # The subject, the webhook's id and the reply's status of each request with a valid signature.
    seen: list[tuple[str, str, int]] = []
    thefts: list[dict[str, Any]] = []

    def do_POST(self) -> None:
        try:
            message = Webhook(SECRET).verify(self.rfile.read(int(self.headers["Content-Length"])), dict(self.headers))
        except WebhookVerificationError:
            return self.reply(401, "wrong signature")
        if message["type"] == "session.reused":
            self.thefts.append(message["data"])
        if (message["type"], message["data"].get("reason")) != ("session.new_device", DEVICE):
            return self.reply(204)
        status = 429 if self.is_limited and len(self.seen) % 3 == 0 else self.status
        self.seen.append((message["data"]["subject"], self.headers["webhook-id"], status))
        self.reply(status)


@contextlib.contextmanager
def relay(site: Site, secret: str = SECRET) -> Iterator[None]:
    command = [sys.executable, f"{ROOT}/docs/examples/webhooks/relay.py", "relay.cursor", "http://127.0.0.1:8080/hooks",
               *(f"http://127.0.0.1:740{node[1]}" for node in NODES)]
    settings = {"WEBHOOK_SECRET": secret, "HOLDFAST_USER": "backend", "HOLDFAST_PASSWORD": site.passwords["backend"]}
    with (site.work / "relay.log").open("w") as log:
        process = subprocess.Popen(command, cwd=site.work, env=os.environ | settings, stderr=log)
    try:
        wait_until((site.work / "relay.cursor").exists, "the relay has saved no cursor")
        yield
    finally:
        process.kill()
        process.wait()


def wait_for_report(site: Site, text: str) -> None:
    wait_until(lambda: text in (site.work / "relay.log").read_text(), f"the relay does not report '{text}'")


def wait_for_webhook(subject: str) -> None:
    wait_until(lambda: (subject, Receiver.status) in [each[::2] for each in Receiver.seen], f"no webhook for {subject}")


def try_thefts(site: Site) -> None:
    site.tool("policy set lenient --reuse report")
    with serving(Receiver), relay(site):
        for policy, outcome in (("mobile", "ended"), ("lenient", "reported")):
            copy = own = site.api("sessions", subject=outcome, policy=policy, refresh=True, ip=OWNER, device=DEVICE)
            for _ in range(2):
                copy = site.api("sessions/refresh", refresh_token=copy["refresh_token"], ip=THIEF)
            site.ask("SESSION", "REFRESH", own["refresh_token"], "IP", OWNER)
            # A use after the end is no second theft.
            site.ask("SESSION", "VALIDATE", copy["id"], "IP", THIEF)
            wait_until(lambda: outcome in [each["subject"] for each in Receiver.thefts], "no webhook for a theft")  # noqa: B023
    expect_equal([[each[name] for name in ("ip", "other_ip", "device", "outcome")] for each in Receiver.thefts],
                 [[OWNER, THIEF, DEVICE, "ended"], [OWNER, THIEF, DEVICE, "reported"]], "the webhooks of two thefts")
    for summary in (each["summary"] for each in Receiver.thefts):
        expect(all(part in summary for part in (OWNER, THIEF, "phone")), f"an incomplete summary: {summary}")
    say("ok: a theft is one webhook, with both parties, the device and the outcome")


def try_webhooks(site: Site) -> None:
    def log_in(subject: str) -> None:
        found = [site.api("sessions", subject=subject, device=DEVICE, device_id=name)["device_status"] for name in "aab"]
        expect_equal(found, ["first", "known", "new"], "the statuses of devices")

    with serving(Receiver):
        with relay(site):
            log_in("ann")
            wait_for_webhook("ann")
            with site.failure("crash", "n1"):
                wait_for_report(site, "retrying")
                for name in "ab":
                    site.ask("SESSION", "CREATE", "al", "DEVICE", DEVICE, "DEVICE-ID", name, node="n2")
                wait_for_webhook("al")
            Receiver.status = 500
            log_in("bob")
            wait_for_webhook("bob")
        Receiver.status = 204
        log_in("cy")
        site.api("sessions/forget", subject="cy")
        log_in("cy")
        with relay(site, WRONG_SECRET):
            wait_for_report(site, "wrong signature")
        with relay(site):
            wait_for_webhook("bob")
            wait_for_webhook("cy")
    names = {name: subject for subject, name, _ in Receiver.seen}
    expect_equal(sorted(names.values()), ["al", "ann", "bob", "cy"], "the subjects of different webhook ids")
    expect(sum(subject == "ann" for subject, _, _ in Receiver.seen) == 1, "a webhook before the saved cursor was repeated")
    say("ok: each new device is one verified webhook id, although a node, the receiver and the relay failed")

    Receiver.is_limited, waiting = True, [f"waiting-{number}" for number in range(6)]
    for subject in waiting:
        log_in(subject)
    with serving(Receiver), relay(site):
        for subject in waiting:
            wait_for_webhook(subject)
    say("ok: a backlog passes a rate limit")
    try_thefts(site)
