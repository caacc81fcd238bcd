"""Device Bound Session Credentials in Chromium, which is driven by the DevTools protocol over a pipe."""
import contextlib
import json
import subprocess
import time
from typing import Any

from deployment import COOKIE, URL, Deployment
from harness import expect, say, wait_until

REFRESH_COOKIE = "__Secure-holdfast-refresh"
ID_SECONDS = 600
FLAGS = ("--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--remote-debugging-pipe",
         "--host-resolver-rules=MAP * 127.0.0.1",
         "--enable-features=DeviceBoundSessions,EnableBoundSessionCredentialsSoftwareKeysForManualTesting")


class Browser(contextlib.AbstractContextManager):
    def __init__(self, site: Deployment, profile: str) -> None:
        authorities = site.work / ".pki/nssdb"
        if not authorities.exists():
            authorities.mkdir(parents=True)
            site.run("certutil", "-d", f"sql:{authorities}", "-N", "--empty-password")
            site.run("certutil", "-d", f"sql:{authorities}", "-A", "-t", "C,,", "-n", "site", "-i", "site.pem")
        command = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >>chromium.log 2>&1', "sh", *FLAGS, f"--user-data-dir={profile}"]
        self.process = subprocess.Popen(command, cwd=site.work, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.tab: dict[str, str] = {}
        self.tab = self.call("Target.attachToTarget", flatten=True, **self.call("Target.createTarget", url="about:blank"))

    def __exit__(self, *_: object) -> None:
        # Chromium ends when its pipe closes.
        self.process.communicate(timeout=60)

    def call(self, method: str, **parameters: object) -> Any:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(json.dumps({"id": 1, "method": method, "params": parameters, **self.tab}).encode() + b"\0")
        read = self.process.stdout.read
        while True:
            message = json.loads(b"".join(iter(lambda: read(1) or b"\0", b"\0")))
            if "id" in message:
                return message.get("result", {})

    def evaluate(self, expression: str) -> Any:
        return self.call("Runtime.evaluate", expression=expression, awaitPromise=True).get("result", {}).get("value")

    def visit(self, url: str = URL, by_link: bool = False) -> str:
        """Returns the text of a page."""
        self.evaluate("window.isOld = true")
        if by_link:
            self.evaluate(f"location = '{url}'")
        else:
            self.call("Page.navigate", url=url)
        wait_until(lambda: self.evaluate("!window.isOld && document.readyState == 'complete'"), f"{url} has not loaded")
        return self.evaluate("document.body.innerText").strip()

    def expect_page(self, text: str, what: str, by_link: bool = False) -> None:
        found = self.visit(by_link=by_link)
        expect(found == text, f"{what}: expected {text!r}, found {found!r}")

    def cookies(self) -> dict[str, Any]:
        return {cookie["name"]: cookie for cookie in self.call("Network.getAllCookies")["cookies"]}

    def drop_id(self) -> None:
        """Does what the end of the cookie's Max-Age would do."""
        self.call("Network.deleteCookies", name=COOKIE, url=URL)
        expect(COOKIE not in self.cookies(), "the id was not deleted")


def log_in_and_copy(subject: str, owner: Browser, copy: Browser) -> None:
    owner.visit(f"{URL}/login/{subject}")
    wait_until(lambda: REFRESH_COOKIE in owner.cookies(), "Chromium has not bound its session")
    owner.expect_page(subject, "a bound browser")
    # A thief would not obey Max-Age.
    copy.call("Network.setCookies", cookies=[cookie | {"expires": time.time() + 86400} for cookie in owner.cookies().values()])
    copy.expect_page(subject, "a fresh copy")
    form = {"grant_type": "refresh_token", "refresh_token": copy.cookies()[REFRESH_COOKIE]["value"].partition("~")[0]}
    for path in ("/auth/refresh", "/auth/token"):
        status = copy.evaluate(f"fetch('{path}', {{method: 'POST', body: new URLSearchParams({form})}}).then(r => r.status)")
        expect(status in (400, 401, 403), f"the copy gets {status} at {path}")


def try_browser(site: Deployment) -> None:
    """Needs five signatures; Chromium allows six in nine minutes."""
    with Browser(site, "ann") as owner, Browser(site, "copy-of-ann") as copy:
        log_in_and_copy("ann", owner, copy)
        with site.failure("crash", "n1"):
            owner.drop_id()
            owner.expect_page("ann", "a refresh while a node is down")

        owner.visit("http://127.0.0.1:8080/")
        owner.drop_id()
        owner.expect_page("ann", "a refresh after a link from another site", by_link=True)
        wait_until(lambda: copy.visit() == "login", "the copy of a replaced id still works")

        with site.failure("crash", "n2", "n3"):
            owner.drop_id()
            owner.expect_page("Please try again in a moment.", "an outage")
        wait_until(lambda: owner.visit() == "ann", "the browser has not recovered from the outage")

        site.api("sessions/revoke", token=owner.cookies()[COOKIE]["value"])
        owner.expect_page("login", "after the logout")
        owner.drop_id()
        owner.expect_page("login", "a refresh after the logout")
        say(f"ok: {owner.call('Browser.getVersion')['product']} binds, refreshes, survives an outage and logs out; a copy ends")


def try_expiry(site: Deployment) -> None:
    with Browser(site, "bob") as owner, Browser(site, "copy-of-bob") as copy:
        log_in_and_copy("bob", owner, copy)
        end = time.monotonic() + ID_SECONDS
        while time.monotonic() < end:
            copy.visit()
            time.sleep(5)
        copy.expect_page("login", "a copy at the end of its id")
        owner.expect_page("bob", "the owner at the end of its id")
    say(f"ok: a copy in constant use has ended after {ID_SECONDS} s, and its owner stays logged in")
