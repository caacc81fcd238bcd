"""Uses the dashboard in Chromium as an operator does. DashboardTests runs it.

    main.py HTTP_PORT STANDALONE_PORT CLUSTER_PORT

The ports are those of one node of a new cluster on this machine, with several nodes and no users.
Exit code 1, with the page's text, if a step fails.
"""
import contextlib
import hashlib
import json
import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

from resp import Connection, Refused, fields

PAGES = ["overview", "nodes", "applications", "sessions", "suspicious", "events"]
# Markup, and the characters that have a meaning in the page's address.
SUBJECT = "<i>a/b#100%"
DEVICE = "<b>Pixel</b>"
OWNER, THIEF = "192.0.2.10", "2001:db8:1234:5678:9abc:def0:1234:66"
PHONE_WIDTH = 390
PHONE_LENGTH_MAX = 1600
WAIT_SECONDS = 60


class Browser:
    """One tab, driven by the DevTools protocol."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdin and process.stdout
        self.input, self.output = process.stdin, process.stdout
        self.count = 0
        self.session: dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Emulation.setDeviceMetricsOverride", width=PHONE_WIDTH, height=844, deviceScaleFactor=1, mobile=True)

    def call(self, method: str, **parameters: object) -> Any:
        self.count += 1
        self.input.write(json.dumps({"id": self.count, "method": method, "params": parameters, **self.session}).encode() + b"\0")
        self.input.flush()
        while True:
            message = bytearray()
            while (byte := self.output.read(1)) not in (b"\0", b""):
                message += byte
            if not message:
                sys.exit("Chromium has ended")
            if (reply := json.loads(message)).get("id") == self.count:
                # A call fails while a page loads; the caller waits, and asks again.
                return reply.get("result", {})

    def value(self, script: str) -> Any:
        return self.call("Runtime.evaluate", expression=script, returnByValue=True).get("result", {}).get("value")

    def text(self) -> str:
        """Returns the visible text, with single spaces."""
        return " ".join((self.value("document.body.innerText") or "").split())

    def wait(self, what: object, is_true: Callable[[], object]) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        while not is_true():
            if time.monotonic() > deadline:
                sys.exit(f"expected {what} at {self.value('location.href')}, which shows: {self.text()}")
            time.sleep(0.1)

    def expect(self, *parts: str) -> None:
        self.wait(parts, lambda: all(part in self.text() for part in parts))

    def click(self, selector: str) -> None:
        """Clicks an element once it is visible and enabled, and agrees to its question."""
        script = f"""{{
            window.confirm = () => true;
            const target = document.querySelector({json.dumps(selector)});
            target.checkVisibility() && !target.disabled && (target.click(), true);
        }}"""
        self.wait(selector, lambda: self.value(script))

    def reload(self) -> None:
        self.value("document.body.replaceChildren(); location.reload()")


@contextlib.contextmanager
def chromium() -> Iterator[Browser]:
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        # Chromium reads the protocol from descriptor 3, and writes it to 4. It exits when 3 closes.
        command = ["sh", "-c", 'exec "$@" 3<&0 4>&1 >/dev/null 2>&1', "sh", "/usr/bin/chromium", "--headless=new", "--no-sandbox",
                   "--disable-gpu", "--disable-background-networking", "--remote-debugging-pipe", f"--user-data-dir={profile}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            yield Browser(process)


def call_api(url: str, **body: str) -> Any:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=WAIT_SECONDS) as reply:
        return json.load(reply)


def fill(origin: str, node: Connection, cluster: Connection) -> None:
    """Gives SUBJECT one session in `default` and four in `shop`, one of them stolen. Nearly fills `cache`."""
    node.ask("SELECT", 3)
    node.ask("SET", "large", "x" * 970_000)
    node.ask("SELECT", 0)
    cluster.ask("HOLDFAST", "APPS", "ADD", "shop", "DATABASES", "1,2")
    cluster.ask("HOLDFAST", "APPS", "ADD", "cache", "DATABASES", "3", "MAXMEMORY", 1 << 20)
    cluster.ask("HOLDFAST", "POLICY", "SET", "web", "IDLE", 840, "PLACES", "ON")
    cluster.ask("HOLDFAST", "BACKUP", "DONE")
    node.ask("SESSION", "CREATE", SUBJECT)
    for _ in range(4):
        created = call_api(f"{origin}/apps/shop/v1/sessions", subject=SUBJECT, policy="web")
    for place in ["DE", "FR", "DE", "FR"]:
        call_api(f"{origin}/apps/shop/v1/sessions/validate", id=created["id"], place=place)


def check_pages(browser: Browser) -> None:
    browser.expect("1 keys", "application cache uses 9")
    browser.wait("a recent backup", lambda: re.search(r"(just now|\d min ago) last backup", browser.text()))
    for page in PAGES:
        browser.click(f"#tabs [data-page={page}]")
        visible = "[...document.querySelectorAll('main > :not([hidden])')].map((page) => page.id).join()"
        browser.wait(f"only {page}", lambda: browser.value(visible) == f"page-{page}")  # noqa: B023
        browser.expect("Serving")
        fits = f"document.body.scrollWidth <= {PHONE_WIDTH} && document.body.scrollHeight <= {PHONE_LENGTH_MAX}"
        browser.wait("a page that fits a phone", lambda: browser.value(fits))  # noqa: B023
    browser.expect("app-added", "backup-taken")
    browser.value("history.go(-3)")
    browser.expect("shop 1, 2 4 0", "default 0, 4–15 1 0", "3 cache 1 ")


def check_errors(browser: Browser, node: Connection) -> None:
    def shows(commands: list[list[object]], is_right: Callable[[str], bool]) -> bool:
        for command in commands:
            with contextlib.suppress(Refused):
                node.ask(*command)
        return is_right(browser.text())

    browser.click("#tabs [data-page=overview]")
    # Database 0 may be in one group, which this node may lead; its sessions are in all.
    steps: list[list[object]] = [["SESSION", "LIST", number] for number in range(20)]
    steps += [["EVALSHA", "0" * 40, 0]]
    browser.wait("MOVED and NOSCRIPT outside the lines", lambda: shows(
        steps, lambda text: "not served 0 other 0 not drawn: MOVED" in text and "NOSCRIPT" in text))
    browser.wait("a syntax error in a line", lambda: shows([["GET"]], lambda text: "other 0 " not in text))


def check_sessions(browser: Browser) -> None:
    browser.click("#tabs [data-page=suspicious]")
    browser.expect("Two places", f"{SUBJECT} in shop")
    browser.click("#suspicious button:not(.danger)")
    browser.expect(f"4 sessions of {SUBJECT} in shop", "two-places", "In two places")
    browser.value("history.back()")
    browser.click("#suspicious .danger")
    browser.expect("Ended 1 session.")
    browser.value("history.forward()")
    browser.expect(f"3 sessions of {SUBJECT} in shop")
    browser.reload()
    browser.click("#sessions .danger")
    browser.expect(f"Ended 1 session. 2 sessions of {SUBJECT} in shop")
    browser.click("#end-all")
    browser.expect(f"Ended 2 sessions. No device is trusted anymore. 0 sessions of {SUBJECT} in shop")
    browser.wait("a choice", lambda: browser.value("document.getElementById('application').length") == 3)
    browser.value("document.getElementById('application').value = 'default'")
    browser.click("#find button")
    browser.expect(f"1 session of {SUBJECT} in default")
    for fragment, text in [("/sessions/../a", "not a valid name"), ("/sessions/none/a", "there is no application"),
                           ("/sessions/default/%ff", "not valid text"),
                           ("/events/routine", f"{SUBJECT} in shop")]:
        browser.value(f"location.hash = '{fragment}'")
        browser.expect(text)


def check_theft(browser: Browser, node: Connection) -> None:
    """A thief refreshes twice with a copied token, and then the owner refreshes."""
    copy = own = fields(node.ask("SESSION", "CREATE", "ana", "REFRESH", "IP", OWNER, "DEVICE", DEVICE))
    for _ in range(2):
        copy = fields(node.ask("SESSION", "REFRESH", copy["refresh-token"], "IP", THIEF))
    node.ask("SESSION", "REFRESH", own["refresh-token"], "IP", OWNER)
    events = map(fields, fields(node.ask("SESSION", "HISTORY", "ana"))["events"])
    (summary,) = [event["summary"] for event in events if "summary" in event]
    for fragment in ("/suspicious", "/sessions/default/ana"):
        browser.value(f"location.hash = '{fragment}'")
        browser.expect(summary, DEVICE, f"{OWNER} and {THIEF}")
        browser.wait("a sentence that fits a phone", lambda: browser.value(f"document.body.scrollWidth <= {PHONE_WIDTH}"))
    browser.expect("old token reused")
    browser.wait("one row for the theft and the end", lambda: "revoked" not in browser.text())


def check_unknown_subjects(browser: Browser) -> None:
    for typed, advice in [("ana ", "It begins or ends with a space."), ("anna", "Check the spelling.")]:
        browser.value(f"document.getElementById('subject').value = '{typed}'")
        browser.click("#find button")
        unknown = f"Found no session and no event of “{typed}” in default. {advice}"
        browser.expect(unknown)
        browser.click("#end-all")
        browser.expect(f"Nobody was logged out. {unknown}")
    browser.value("location.hash = '/sessions/default/ana'")
    browser.expect("0 sessions of ana")
    browser.click("#end-all")
    browser.expect("No session was left to end. No device is trusted anymore.")


def check_support(browser: Browser, origin: str, port: int, cluster: Connection) -> None:
    """A stranger's login lies behind more than a page of rotations."""
    node = Connection(port)
    node.ask("SESSION", "CREATE", "erik", "IP", "203.0.113.66")
    own = node.ask("SESSION", "CREATE", "erik")[1]
    for _ in range(1100):
        own = node.ask("SESSION", "ROTATE", own)[1]
    # The first user closes all connections without a login, perhaps before this reply.
    with contextlib.suppress(ConnectionError):
        cluster.ask("HOLDFAST", "USERS", "ADD", "desk", "support", "sha256$" + hashlib.sha256(b"word").hexdigest())

    def knows_user() -> bool:
        with contextlib.suppress(Refused, ConnectionError), contextlib.closing(Connection(port)) as other:
            return bool(other.ask("AUTH", "desk", "word") and other.ask("ACL", "WHOAMI") == "desk")
        return False

    browser.wait("the new user", knows_user)
    browser.call("Page.navigate", url=origin.replace("//", "//desk:word@") + "/?#/sessions/default/erik")
    browser.expect("Support")
    browser.expect("2 sessions of erik", "rotated × 1000", "The newest 1,000 events", "once the application attaches")
    browser.click("#older")
    browser.expect("rotated × 1100", "Complete")
    browser.wait("the stranger", lambda: "203.0.113.66" in browser.value("document.getElementById('history').innerText"))
    browser.click("#end-all")
    browser.expect("0 sessions of erik", "ended by support")
    browser.wait("no other page", lambda: "Overview" not in browser.text())


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    http_port, standalone_port, cluster_port = map(int, sys.argv[1:])
    origin = f"http://127.0.0.1:{http_port}"
    cluster = Connection(cluster_port)
    fill(origin, Connection(standalone_port), cluster)
    with chromium() as browser:
        browser.call("Page.navigate", url=origin)
        check_pages(browser)
        check_errors(browser, cluster)
        check_sessions(browser)
        check_theft(browser, Connection(standalone_port))
        check_unknown_subjects(browser)
        check_support(browser, origin, standalone_port, cluster)


if __name__ == "__main__":
    main()
