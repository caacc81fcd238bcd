"""A user with a browser, for each kind of application."""
import concurrent.futures
import contextlib
import copy
import http.client
import pathlib
import re
import secrets
import time
import urllib.parse
from collections.abc import Iterator
from typing import NamedTuple

from harness import Failed, expect, wait_until

# Longer than any lock of the guide lasts.
REQUEST_SECONDS = 40
PARALLEL_REQUESTS = 6
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


class LoggedOut(Failed):
    """The application does not know the user."""


class Page(NamedTuple):
    status: int
    location: str
    text: str


class User:
    """Uses an application in apps/: /login?NAME, /logout, and /count, which adds one and returns "NAME COUNT".

    /count?slow pauses between reading and writing the session. /form?TOKEN stores a token, and /login returns it.
    recipe.py has further paths.
    """

    # The least increase of the count from one request to the next.
    step = 1

    def __init__(self, port: int, name: str) -> None:
        self.port, self.name = port, name
        self.cookies: dict[str, str] = {}
        # The last Set-Cookie of each cookie.
        self.cookie_headers: dict[str, str] = {}
        self.headers: dict[str, str] = {}

    def request(self, path: str, form: dict[str, str] | None = None) -> Page:
        if form is None:
            return self.receive(path, self.send("GET", path, None, {}))
        return self.receive(path, self.send("POST", path, urllib.parse.urlencode(form), FORM))

    def send(self, method: str, path: str, body: str | None, headers: dict[str, str]) -> http.client.HTTPConnection:
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.copy().items())
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=REQUEST_SECONDS)
        try:
            connection.request(method, path, body, self.headers | headers | {"Cookie": cookies})
        except OSError as error:
            connection.close()
            raise Failed(f"{path}: {error!r}") from error
        return connection

    def receive(self, path: str, connection: http.client.HTTPConnection, may_fail: bool = False) -> Page:
        try:
            response = connection.getresponse()
            page = Page(response.status, response.getheader("Location", ""), response.read().decode(errors="replace"))
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f"{path}: {error!r}") from error
        finally:
            connection.close()
        for header in response.headers.get_all("Set-Cookie", []):
            name, _, value = header.split(";")[0].partition("=")
            self.cookies[name], self.cookie_headers[name] = value, header
            if not value.strip('"') or "max-age=0" in header.lower():
                self.cookies.pop(name, None)
        expect(may_fail or page.status < 500, f"{path}: status {page.status}: {page.text[:200]}")
        return page

    def log_in(self) -> None:
        self.request(f"/login?{self.name}")

    def log_in_by_form(self) -> None:
        token = secrets.token_hex()
        self.request(f"/form?{token}")
        expect(self.request(f"/login?{self.name}").text == token, "the session has lost the token of the login form")

    @contextlib.contextmanager
    def held_request(self, folder: pathlib.Path) -> Iterator[None]:
        """Sends a request that has loaded its session when the block begins, and saves it when the block ends.

        The request renames the file `hold` in the application's folder to `held`, and waits until that is removed.
        """
        (folder / "hold").touch()
        connection = self.send("GET", "/count", None, {})
        wait_until((folder / "held").exists, "the slow request has not arrived")
        try:
            yield
        finally:
            (folder / "held").unlink()
        # A middleware that notices the logout, or the loss of its lock, fails the request.
        self.receive("/count", connection, may_fail=True)

    def log_out(self) -> None:
        self.request("/logout")

    def count(self, query: str = "") -> int:
        page = self.request(f"/count{query}")
        if page.status in (302, 401, 403):
            raise LoggedOut(f"{self.name} is logged out")
        match = re.fullmatch(rf"{self.name} (\d+)", page.text)
        if not match:
            raise Failed(f"{self.name} gets status {page.status}: {page.text[:200]}")
        return int(match[1])

    def count_in_parallel(self) -> list[int]:
        with concurrent.futures.ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            return sorted(pool.map(self.count, ["?slow"] * PARALLEL_REQUESTS))

    def check_updates(self) -> None:
        counts = [self.count() for _ in range(3)]
        expect(counts == [1, 2, 3], f"three requests count {counts}")

    def check_lock(self) -> None:
        first = self.count() + 1
        counts = self.count_in_parallel()
        expect(counts == list(range(first, first + PARALLEL_REQUESTS)), f"parallel requests count {counts}")

    def check_without_majority(self) -> None:
        """Checks what the guide's table does not cover."""


def is_valid(user: User) -> bool:
    """Tries the user's cookies without changing them."""
    with contextlib.suppress(LoggedOut):
        copy.deepcopy(user).count()
        return True
    return False


class DjangoUser(User):
    """Also uses /aload, an async view that returns "NAME SESSION_KEY"."""

    def load_async(self) -> Page:
        return self.receive("/aload", self.send("GET", "/aload", None, {}), may_fail=True)

    def check_updates(self) -> None:
        super().check_updates()
        key, page = self.cookies["sessionid"], self.load_async()
        expect(page.text == f"{self.name} {key}", f"aload does not find the session: {page}")
        stranger = DjangoUser(self.port, "stranger")
        stranger.cookies["sessionid"] = secrets.token_hex(16)
        page = stranger.load_async()
        expect(page.text == "None None", f"aload does not drop an unknown session key: {page}")

    def check_without_majority(self) -> None:
        page = self.load_async()
        expect(page.status == 500 or page.text.startswith(f"{self.name} "), f"aload hides the failed read: {page}")


class ProxyUser(User):
    """Uses oauth2-proxy. The count is that of the refreshes, from the access token in the session."""

    step = 0
    # oauth2-proxy rounds the time down to seconds, and then refreshes sessions older than a second.
    UNTIL_REFRESH_SECONDS = 2.1

    def log_in(self) -> None:
        query = urllib.parse.parse_qs(urllib.parse.urlsplit(self.request("/oauth2/start").location).query)
        self.request("/oauth2/callback?" + urllib.parse.urlencode({"code": self.name, "state": query["state"][0]}))

    def log_in_by_form(self) -> None:
        self.request("/")  # Any protected page shows the form.
        self.log_in()

    @contextlib.contextmanager
    def held_request(self, folder: pathlib.Path) -> Iterator[None]:
        """Only a refresh saves the session, so the provider holds one."""
        time.sleep(self.UNTIL_REFRESH_SECONDS)
        with super().held_request(folder):
            yield

    def log_out(self) -> None:
        self.request("/oauth2/sign_out")

    def check_updates(self) -> None:
        before = self.count()
        time.sleep(self.UNTIL_REFRESH_SECONDS)
        expect(before < self.count() <= self.count(), "the session is not refreshed")

    def check_lock(self) -> None:
        before = self.count()
        time.sleep(self.UNTIL_REFRESH_SECONDS)
        counts = self.count_in_parallel()
        # On a busy machine a late request may find the next refresh due.
        expect(set(counts) <= {before + 1, before + 2}, f"after refresh {before}, parallel requests see the refreshes {counts}")


class GiteaUser(User):
    """Uses Gitea, whose sessions have no count. All users share one account."""

    step = 0
    ACCOUNT, PASSWORD = "alice", "only-for-this-test"

    def post(self, path: str, **form: str) -> None:
        self.request(path, form | {"_csrf": self.cookies.get("_csrf", "")})

    def log_in(self) -> None:
        self.request("/user/login")
        self.post("/user/login", user_name=self.ACCOUNT, password=self.PASSWORD)

    def log_in_by_form(self) -> None:
        self.log_in()

    @contextlib.contextmanager
    def held_request(self, folder: pathlib.Path) -> Iterator[None]:
        """A slow upload: Gitea asks for the body after it has loaded the session."""
        path, body = "/user/settings/appearance/theme", f"theme=gitea-dark&_csrf={self.cookies.get('_csrf', '')}"
        connection = self.send("POST", path, None, FORM | {"Content-Length": str(len(body)), "Expect": "100-continue"})
        expect(connection.sock.recv(4096) == b"HTTP/1.1 100 Continue\r\n\r\n", "Gitea does not ask for the body")
        yield
        connection.send(body.encode())
        self.receive(path, connection)

    def log_out(self) -> None:
        self.post("/user/logout")

    def count(self, query: str = "") -> int:
        page = self.request("/user/settings/appearance")
        if page.location.startswith("/user/login"):
            raise LoggedOut(f"{self.name} is logged out")
        expect(page.status == 200, f"{self.name} gets status {page.status}")
        return 0

    def check_updates(self) -> None:
        """The first visit of this page stores a new secret in the session, and the second shows the same."""
        self.count()
        pages = [self.request("/user/settings/security/two_factor/enroll") for _ in range(2)]
        first, second = (re.findall(r"\b[A-Z2-7]{64}\b", page.text) for page in pages)
        expect(first and first == second, "the session does not keep the secret for a second factor")
