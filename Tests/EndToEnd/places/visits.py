"""Uses sessions through a proxy from several networks."""
import concurrent.futures
import contextlib
import http.client
import json
import re
import time
import uuid
from collections.abc import Iterator

from deployment import COOKIE, example
from harness import expect, running, say
from website import Handler, Site, expect_equal, serving

# The address of the proxy ends with 1, that of the client with 2. 'home6' is in the namespace 'home'.
NETWORKS = {"home": "10.69.1.", "home6": "fd69:1::", "carrier": "10.69.2.", "abroad": "10.69.3.", "renderer": "10.69.4."}
LABELS = {"home": "DE", "home6": "DE", "carrier": "DE", "abroad": "BR", "renderer": "US"}
# Every request has these headers. If one counted, a copy would go unnoticed.
FORGERIES = ["X-Place: DE", "X_Place: DE", "X-Forwarded-For: 10.69.1.2", "X-Session-Places: forged",
             "X_Session_Places: forged", "X.Session.Places: forged", "Connection: close, X-Session-Places"]
POOL_SIZE = 3000


def connect_networks(site: Site) -> None:
    for name, prefix in NETWORKS.items():
        space, suffix = name.removesuffix("6"), "/64 nodad" if ":" in prefix else "/24"
        links = [f"netns add {name}", f"link add to-{name} up type veth peer name eth0 netns {name}",
                 f"-n {name} link set eth0 up"] if name == space else []
        for command in [*links, f"address add {prefix}1{suffix} dev to-{space}",
                        f"-n {space} address add {prefix}2{suffix} dev eth0"]:
            site.run("ip", *command.split())


class Echo(Handler):
    """Shows the header that the query names. Like CGI, it takes all signs in a header's name for the same."""

    def do_GET(self) -> None:
        wanted = self.path.partition("?")[2] or "x-session-places"
        self.reply(200, ",".join(value for name, value in self.headers.items() if re.sub("[^a-z]", "-", name.lower()) == wanted))


@contextlib.contextmanager
def nginx(site: Site, labels: dict[str, str]) -> Iterator[None]:
    changes = {"listen 127.0.0.1:8000;": "listen 8000; listen [::]:8000;",
               "# 192.0.2.0/24 DE;": "".join(f"{NETWORKS[name]}2 {label};" for name, label in labels.items())}
    with serving(Echo), site.nginx(example("nginx.conf", changes)):
        yield


def curl(site: Site, network: str, path: str, *options: str) -> str:
    prefix = NETWORKS[network]
    host = f"[{prefix}1]" if ":" in prefix else f"{prefix}1"
    return site.run("ip", "netns", "exec", network.removesuffix("6"), "curl", "--fail", "--silent", "--show-error",
                    *(f"-H{header}" for header in FORGERIES), *options, f"http://{host}:8000{path}")


class User:
    """Logs in at home, with the label that the proxy gives to the login page."""

    def __init__(self, site: Site, refresh: bool = False) -> None:
        self.site, self.subject = site, str(uuid.uuid4())
        session = site.api("sessions", subject=self.subject, ip=NETWORKS["home"] + "2", refresh=refresh,
                           place=curl(site, "home", "/login?x-place"))
        self.id, self.token = session["id"], session.get("refresh_token")

    def visit(self, *networks: str) -> list[str]:
        """Returns X-Session-Places of each request, as the application sees it."""
        return [curl(self.site, network, "/", "--cookie", f"{COOKIE}={self.id}") for network in networks]

    def refresh(self, network: str) -> None:
        reply = json.loads(curl(self.site, network, "/auth/token", "-dgrant_type=refresh_token", f"-drefresh_token={self.token}"))
        self.id, self.token = reply["access_token"], reply["refresh_token"]

    def expect_events(self, what: str, *wanted: tuple[str, str]) -> None:
        expect_equal(self.site.signals(self.subject), list(wanted), what)
        say(f"ok: {what}: {', '.join(' '.join(event).strip() for event in wanted) or 'no event'}")


def try_copy(site: Site, label: str) -> None:
    user = User(site)
    expect_equal(user.visit("home", "abroad", "home", "abroad", "home"), ["-", "moved", "moved", "two-places", "two-places"],
                 "the headers of an alternating copy")
    user.expect_events("an alternating copy, by the fourth request", ("moved", label), ("two-places", label))
    expect(curl(site, "abroad", "/login") in ("", "-"), "a forged header reaches the login page")
    for path in ("/", "/login"):
        found = curl(site, "abroad", f"{path}?x-place", "--cookie", f"{COOKIE}={user.id}")
        expect_equal(found, label, f"the label at {path}")
        found = curl(site, "abroad", f"{path}?x-forwarded-for", "--cookie", f"{COOKIE}={user.id}")
        expect_equal(found, NETWORKS["abroad"] + "2", f"the address at {path}")


def try_honest_users(site: Site, labels: dict[str, str]) -> None:
    user, label = User(site), labels.get("abroad", "")
    expect_equal(user.visit("home", "home", *["abroad"] * 4), ["-"] * 2 + ["moved"] * 4, "the headers of a move")
    (listed,) = site.api("sessions/list", subject=user.subject)["sessions"]
    expect_equal((listed["ip"], listed["last_ip"], listed.get("last_place") or ""),
                 (NETWORKS["home"] + "2", NETWORKS["abroad"] + "2", label), "the list after a move")
    user.expect_events("a move", ("moved", label))

    user = User(site)
    expect_equal(set(user.visit(*["home", "home6"] * 4)), {"-"}, "the headers of a dual-stack client")
    user.expect_events("a dual-stack client")

    user = User(site)
    for _ in range(4):
        site.api("sessions/validate", id=user.id)
        expect_equal(user.visit("home"), ["-"], "the header after a request without an address")
    user.expect_events("requests without an address")

    user = User(site, refresh=True)
    for _ in range(4):
        user.refresh("renderer")
        expect_equal(user.visit("home"), ["moved"], "the header after a renderer's refresh")
    user.expect_events("a renderer's refreshes", ("moved", labels.get("renderer", "")))


def try_networks(site: Site) -> None:
    with nginx(site, {}):
        try_copy(site, "")
        try_honest_users(site, {})


def try_labels(site: Site) -> None:
    with nginx(site, LABELS):
        try_copy(site, LABELS["abroad"])
        try_honest_users(site, LABELS)
        user = User(site)
        expect_equal(set(user.visit(*["home", "carrier"] * 4)), {"-"}, "the headers within one country")
        user.expect_events("Wi-Fi and a carrier with one label")


def try_caddy(site: Site) -> None:
    site.write("Caddyfile", "{\nadmin off\n}\n" + example("Caddyfile", {"127.0.0.1:8000": ":8000"}))
    with serving(Echo), running(site.work, 8000, "caddy", "run"):
        try_copy(site, "")


def try_pool(site: Site) -> None:
    def visit(number: int) -> int:
        address = f"127.{1 + number // 256}.{number % 256}.2"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 8000, 30, (address, 0))) as client:
            client.request("GET", "/", headers={"Cookie": f"{COOKIE}={user.id}"})
            return client.getresponse().status

    with nginx(site, {}), concurrent.futures.ThreadPoolExecutor(16) as threads:
        user = User(site)
        start, before = time.monotonic(), sum(site.indexes("last"))
        expect_equal(set(threads.map(visit, range(POOL_SIZE))), {200}, "the statuses of the pool")
        entries, seconds = sum(site.indexes("last")) - before, time.monotonic() - start
    events = len(site.signals(user.subject))
    result = f"{POOL_SIZE} networks in {seconds:.0f} s; log entries: {entries}, events: {events}"
    # A burst of six, then one in 15 s. Ten more allow for touches and the groups' own entries.
    expect(0 < entries <= 6 + seconds / 15 + 10 and 0 < events <= 1 + seconds / 60, result)
    say(f"ok: {result}")
