"""Apps that refresh through the proxy, each with another OAuth library."""
import collections
import concurrent.futures
import contextlib
import importlib.metadata
import threading
import time
from collections.abc import Callable, Iterable, Iterator

import requests  # type: ignore[import]
import requests_oauthlib  # type: ignore[import]
from authlib.integrations import requests_client  # type: ignore[import]
from deployment import NODES, URL, Deployment, expect_status, page
from harness import expect, say
from requests_oauth2client import DPoPKey, DPoPToken, OAuth2Client  # type: ignore[import]

TOKEN_URL, REVOKE_URL = URL + "/auth/token", URL + "/auth/revoke"


class App:
    library = ""

    def __init__(self, subject: str, session: requests.Session) -> None:
        self.subject, self.session = subject, session
        self.refreshes, self.outages, self.slowest = 0, 0, 0.0
        self.replies: collections.deque[requests.Response] = collections.deque(maxlen=1)
        session.hooks["response"].append(lambda reply, **_: self.replies.append(reply))

    def refresh(self) -> None:
        self.session.refresh_token(TOKEN_URL, timeout=30)

    def page(self) -> requests.Response:
        return self.session.get(URL, allow_redirects=False, timeout=30)

    def log_out(self) -> None:
        self.session.post(REVOKE_URL, data={"token": self.session.token["refresh_token"]}, timeout=30)

    def step(self) -> None:
        """Refreshes and loads a page. Tolerates no failure but 503."""
        start = time.monotonic()
        self.replies.clear()
        try:
            self.refresh()
            reply = self.page()
            self.refreshes += 1
        except Exception:  # Each library has its own exceptions.
            if not self.replies or self.replies[0].ok:
                raise
            reply = self.replies[0]
        self.slowest = max(self.slowest, time.monotonic() - start)
        self.outages += reply.status_code == 503
        expect(reply.status_code == 503 or reply.text == self.subject, f"{self.subject}: {reply.url}: {reply} {reply.text}")
        time.sleep(0.1)


class AuthlibApp(App):
    library = "Authlib"

    def __init__(self, site: Deployment, subject: str) -> None:
        super().__init__(subject, requests_client.OAuth2Session("app", token=site.log_in_app(subject)))

    def log_out(self) -> None:
        self.session.revoke_token(REVOKE_URL, self.session.token["refresh_token"], timeout=30)


class OAuthlibApp(App):
    library = "requests-oauthlib"

    def __init__(self, site: Deployment, subject: str) -> None:
        super().__init__(subject, requests_oauthlib.OAuth2Session("app", token=site.log_in_app(subject)))


class DPoPApp(App):
    library = "requests-oauth2client"

    def __init__(self, site: Deployment, subject: str) -> None:
        super().__init__(subject, requests.Session())
        self.key = DPoPKey.generate()
        self.token = DPoPToken(**site.log_in_app(subject, str(self.key.proof("POST", URL + "/login"))), _dpop_key=self.key)
        # Without 'testing' the library refuses a URL with a port.
        self.client = OAuth2Client(TOKEN_URL, revocation_endpoint=REVOKE_URL, client_id="app", session=self.session, testing=True)

    def refresh(self) -> None:
        self.token = self.client.refresh_token(self.token, requests_kwargs={"timeout": 30})

    def page(self) -> requests.Response:
        return self.session.get(URL, auth=self.token, allow_redirects=False, timeout=30)

    def log_out(self) -> None:
        self.client.revoke_refresh_token(self.token)


@contextlib.contextmanager
def repeating(steps: Iterable[Callable[[], None]]) -> Iterator[None]:
    """Repeats each step on its own thread for the time of the block, and then raises their first error."""
    done = threading.Event()

    def repeat(step: Callable[[], None]) -> None:
        while not done.is_set():
            step()

    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        results = pool.map(repeat, steps)
        try:
            yield
        finally:
            done.set()
            list(results)


def summary(apps: list[App]) -> str:
    return (f"{sum(app.refreshes for app in apps)} refreshes, {sum(app.outages for app in apps)} times 503, "
            f"the slowest with its page {max(app.slowest for app in apps):.1f} s")


def try_libraries(site: Deployment) -> None:
    kinds = (AuthlibApp, OAuthlibApp, DPoPApp)
    apps = [kind(site, f"{kind.library}-{number}") for kind in kinds for number in range(4)]
    with repeating(app.step for app in apps):
        for verb in ("crash", "stop"):
            for node in NODES:
                with site.failure(verb, node):
                    before = {app: app.refreshes for app in apps}
                    time.sleep(15)
                    expect(all(app.refreshes > before[app] for app in apps), f"an app has no refresh after '{verb} {node}'")
        say(f"ok: each node killed and frozen in turn: {summary(apps)}")
        for verb in ("crash", "stop"):
            with site.failure(verb, "n1", "n2"):
                time.sleep(10)
        time.sleep(5)
    for app in apps:
        app.refresh()
        expect_status(app.page(), 200, f"{app.subject} at the end")
        app.log_out()
        expect_status(app.page(), 401, f"{app.subject} after its logout")
    for kind in kinds:
        own = [app for app in apps if app.library == kind.library]
        say(f"ok: {kind.library} {importlib.metadata.version(kind.library)}: no logout, also without a quorum; {summary(own)}")


def try_routes(site: Deployment) -> None:
    pair = site.log_in_app("routes")
    form = {"grant_type": "refresh_token", "refresh_token": pair["refresh_token"], "token": pair["refresh_token"]}

    def post(path: str) -> requests.Response:
        return requests.post(URL + path, data=form, auth=("app", ""), allow_redirects=False, timeout=30)

    for path in ("/auth/forward", "/auth/ready", "/auth/token/", "/auth/tokens", "/auth/token%0A", "/v1/sessions", "/metrics"):
        expect_status(post(path), 302, f"{path}, a page of the application")
    weak = page(pair["access_token"], URL + "/admin/a%20b+c?acr=0")
    expect_status(weak, 401, "a weak login")
    expect("insufficient_user_authentication" in weak.headers["WWW-Authenticate"], f"a weak login: {weak.headers}")
    expect_status(page(site.api("sessions", subject="routes", aal=2)["id"], URL + "/admin"), 200, "a strong login")
    expect_status(post("/auth/token?wait=invalid"), 200, "a refresh with a query")
    expect("issued_at" not in post("/auth/token").json(), "a reply has issued_at, which some libraries read as seconds")
    expect_status(post("/auth/bind"), 401, "a browser without cookies")
    for verb, nodes in (("crash", NODES[1:]), ("stop", NODES), ("crash", NODES)):
        with site.failure(verb, *nodes):
            for path in ("/auth/token", "/auth/revoke"):
                expect_status(post(path), 503, f"{path} after '{verb}' of {nodes}")
    say("ok: only the public routes are passed, and an outage is 503")
