"""Plays the browsers of docs/examples/oidc/website.py; see scripts/prove oidc."""
import contextlib
import http.cookies
import itertools
import json
import os
import pathlib
import re
import secrets
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import requests  # type: ignore[import]
from cryptojwt.jwk.hmac import SYMKey  # type: ignore[import]
from cryptojwt.jwk.rsa import new_rsa_key  # type: ignore[import]
from harness import ROOT, Failed, Nodes, configuration, expect, free_ports, running, say
from provider import CLIENT, EVENTS, SECRET, Provider

COOKIE = "__Host-session"
ADDRESS, AGENT = "192.0.2.7", "Mozilla/5.0 Firefox/140.0"
IDLE_SECONDS, PAUSE_SECONDS = 8, 2


class Browser:
    """Keeps its own cookies, because requests sends no secure cookie over HTTP."""

    def __init__(self, site: str, provider: Provider, user: str) -> None:
        self.site, self.provider, self.user = site, provider, user
        self.cookies: dict[str, Any] = {}
        self.sub = self.sid = ""

    def ask(self, path: str, form: dict[str, str] | None = None) -> Any:
        headers = {"User-Agent": AGENT, "X-Forwarded-For": f"198.51.100.1, {ADDRESS}",
                   "Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items() if cookie.value)}
        reply = requests.request("GET" if form is None else "POST", self.site + path, data=form, headers=headers,
                                 allow_redirects=False, timeout=60)
        for line in reply.raw.headers.getlist("Set-Cookie"):
            self.cookies.update(http.cookies.SimpleCookie(line))
        return reply

    def authorize(self, altered: str = "") -> str:
        """Returns the path of the callback. `altered` names a parameter that changes on its way to the provider."""
        url = re.sub(f"&{altered}=......", f"&{altered}=AAAAAA", self.ask("/login").headers["Location"])
        reply = requests.get(url, params={"user": self.user}, allow_redirects=False, timeout=60)
        expect(reply.status_code == 302, f"the provider refuses the login: {reply.text}")
        return str(reply.headers["Location"]).removeprefix(self.site)

    def finish_login(self, callback: str, **changes: object) -> bool:
        """Returns whether the site accepts the login, with these changes to its ID token."""
        with self.provider.changing(**changes):
            reply = self.ask(callback)
        self.sub, self.sid = self.provider.claims["sub"], self.provider.claims["sid"]
        found = reply.status_code, reply.headers.get("Location") or reply.headers.get("Refresh")
        expect(found in [(302, "/"), (200, f"{PAUSE_SECONDS}; url=/login")], f"the callback got {found}")
        return bool(reply.status_code == 302)

    def try_login(self, **changes: object) -> bool:
        return self.finish_login(self.authorize(), **changes)

    def is_logged_in(self) -> bool:
        reply = self.ask("/")
        expect(reply.status_code == 200, f"the page got {reply.status_code}")
        return "Log out" in reply.text

    def form(self) -> dict[str, str]:
        return {"csrf": re.findall(r'name="csrf" value="(.+?)"', self.ask("/").text)[0]}


class Trial:
    def __init__(self, nodes: Nodes, urls: dict[str, str], site: str, provider: Provider) -> None:
        self.nodes, self.urls, self.site, self.provider = nodes, urls, site, provider

    def call(self, operation: str, browser: Browser, **members: object) -> Any:
        """Calls Holdfast directly, for the browser's user."""
        members["subject"] = f"{self.provider.issuer}|{browser.sub}"
        reply = requests.post(f"{self.urls[max(self.nodes.children)]}/v1/{operation}", json=members, timeout=60,
                              auth=("app", (self.nodes.work / "app").read_text()))
        expect(reply.status_code == 200, f"{operation}: {reply.text}")
        return reply.json()

    def browser(self, kind: str = "user") -> Browser:
        return Browser(self.site, self.provider, f"{kind}-{secrets.token_hex(4)}")

    def log_in(self, count: int, kind: str = "user") -> list[Browser]:
        """Returns browsers of one new user."""
        first = self.browser(kind)
        browsers = [first, *(Browser(self.site, self.provider, first.user) for _ in range(count - 1))]
        expect(all(each.try_login() and each.is_logged_in() for each in browsers), "a login has failed")
        return browsers

    def login(self) -> None:
        for kind, aal, amr in ("user", 1, ""), ("mfa", 2, "pwd otp"):
            (browser,) = self.log_in(1, kind)
            # The second login must end the first session.
            expect(browser.try_login(), "a second login has failed")
            found = [(s["aal"], s.get("amr") or "", s["ip"], s["agent"]) for s in self.call("sessions/list", browser)["sessions"]]
            expect(found == [(aal, amr, ADDRESS, AGENT)], f"the user's sessions are {found}")
        cookie = browser.cookies[COOKIE]
        attributes = {name: value for name, value in cookie.items() if value}
        expect(attributes == {"path": "/", "secure": True, "httponly": True, "samesite": "Lax"}, f"the cookie has {attributes}")
        phone = self.call("sessions", browser, refresh=True)
        for junk in "junk", cookie.value[:22], cookie.value[:23] + "A" * 46, "x" * 3000, phone["id"], phone["refresh_token"]:
            cookie.set(COOKIE, junk, junk)
            expect(not browser.is_logged_in(), f"the cookie {junk:.80} is accepted")

    def wrong_callbacks(self) -> None:
        own, other = self.browser(), self.browser()
        other.authorize()
        expect(other.ask(own.authorize()).status_code == 400, "the callback of another browser is accepted")
        for name in "nonce", "code_challenge":
            expect(own.ask(own.authorize(altered=name)).status_code == 400, f"a login with another {name} is accepted")
        for claim, value in ("exp", None), ("exp", int(time.time()) - 600), ("iat", None):
            with self.provider.changing(**{claim: value}):
                expect(own.ask(own.authorize()).status_code == 400, f"an ID token with {claim} {value} is accepted")
        expect(COOKIE not in own.cookies | other.cookies, "a refused callback has set the cookie")

    def plain_logout(self) -> None:
        own, other = self.log_in(2)
        forms: list[dict[str, str]] = [{}, {"csrf": "é"}, other.form()]
        for form in forms:
            expect(own.ask("/logout", form).status_code == 403 and own.is_logged_in(), f"a logout with {form} is accepted")
        copy = dict(own.cookies)
        expect(own.ask("/logout", own.form()).status_code == 303 and not own.cookies[COOKIE].value, "the logout has failed")
        own.cookies = copy
        expect(own.ask("/logout", {}).status_code == 303, "a logout without a session does not lead to the first page")
        expect(not own.is_logged_in() and other.is_logged_in(), "the logout has not ended exactly its own session")

    def send_logout(self, kind: str, sub: str, sid: str) -> None:
        if kind == "sid":
            self.provider.log_out(sid)
        else:
            self.provider.send(self.provider.sign(sub=sub, sid=sid if kind == "sub and sid" else None))

    def logout_tokens(self) -> None:
        (stranger,) = self.log_in(1)
        for kind in "sub and sid", "sid", "sub":
            own, other = self.log_in(2)
            phone = self.call("sessions", own, refresh=True)["handle"]
            self.send_logout(kind, own.sub, own.sid)
            expect(not own.is_logged_in(), f"a token with {kind} has not ended its session")
            expect(other.is_logged_in() == (kind != "sub"), f"a token with {kind} treats the user's other browser wrongly")
            handles = [each["handle"] for each in self.call("sessions/list", own)["sessions"]]
            expect(phone in handles and stranger.is_logged_in(), f"a token with {kind} has logged out a phone or another user")
            self.provider.send(self.provider.sign(sid=own.sid), what="a token for an ended session")
        self.provider.send(self.provider.sign(sid="unknown"), what="a token with an unknown sid")

    def real_tokens(self) -> None:
        for name, shape in self.provider.real_shapes().items():
            own, other, sub = self.browser(), self.browser(), shape.get("sub", secrets.token_hex())
            expect(own.try_login(sub=sub, sid=shape.get("sid", "own")) and other.try_login(sub=sub), "a login has failed")
            self.provider.send(self.provider.sign(**shape), what=f"the token of {name}")
            expect(not own.is_logged_in(), f"the token of {name} has not ended its session")
            expect(other.is_logged_in() == ("sid" in shape), f"the token of {name} treats the user's other browser wrongly")

    def overtaking_logouts(self) -> None:
        for kind in "sub and sid", "sid", "sub":
            browser = self.browser()

            def overtake(kind: str = kind) -> None:
                self.send_logout(kind, self.provider.claims["sub"], self.provider.claims["sid"])

            self.provider.before_reply = overtake
            is_accepted = browser.try_login()
            self.provider.before_reply = lambda: None
            expect(not is_accepted and COOKIE not in browser.cookies, f"a login survives an overtaking token with {kind}")
            expect(not self.call("sessions/list", browser)["sessions"], f"a session is left after a token with {kind}")

    def times_and_sids(self) -> None:
        """A logout has the same result whether it arrives before or after a login, and if it is repeated."""
        for claims, is_first in itertools.product((("sub", "sid"), ("sid",), ("sub",)), (False, True)):
            # In the future, so that `auth_time` decides however slow this test is.
            names, iat = {"sub": secrets.token_hex(), "sid": secrets.token_hex()}, int(time.time()) + 60
            token = self.provider.sign(iat=iat, **{claim: names[claim] for claim in claims})
            expect(self.browser().try_login(**names), "the login that leaves the pointer has failed")
            if is_first:
                self.provider.send(token)
            sids = {"the same": names["sid"], "another": secrets.token_hex(), "no": None}
            logins = {case: self.browser() for case in itertools.product(sids, (-1, 0, 1))}
            for (which, offset), browser in logins.items():
                browser.try_login(sub=names["sub"], sid=sids[which], iat=iat + offset, auth_time=iat + offset)
            if not is_first:
                self.provider.send(token)
            for _ in range(2):
                for (which, offset), browser in logins.items():
                    stays = offset > 0 or (which == "another" and "sid" in claims)
                    expect(browser.is_logged_in() == stays,
                           f"a token with {claims} that arrives {'first' if is_first else 'last'} "
                           f"{'ends' if stays else 'spares'} a login with {which} sid at {offset:+} s")
                self.provider.send(token)

    def logins_around_a_logout(self) -> None:
        """Without `auth_time`, and with a provider's clock that is a minute slow or fast."""
        for error in -60, 60:
            browser, sub = self.browser(), secrets.token_hex()
            callback = browser.authorize()
            token = self.provider.sign(sub=sub, iat=int(time.time()) + error)
            self.provider.send(token)
            time.sleep(PAUSE_SECONDS)
            expect(not browser.finish_login(callback, sub=sub, auth_time=None, iat=int(time.time()) + error),
                   "a callback that was delayed until after the logout is accepted")
            time.sleep(PAUSE_SECONDS)
            expect(browser.try_login(sub=sub, auth_time=None, iat=int(time.time()) + error), "the user cannot log in again")
            self.provider.send(token)
            expect(browser.is_logged_in(), "a repeated token has ended a newer login")
            self.provider.send(self.provider.sign(sub=sub, iat=int(time.time()) + error))
            expect(not browser.is_logged_in(), "a new token has not ended the login")

    def immediate_login(self) -> None:
        """The provider still knows the user, as after a change of the password. The browser needs at most one pause."""
        (browser,) = self.log_in(1)
        earlier = int(time.time()) - 600
        self.provider.send(self.provider.sign(sub=browser.sub))
        if not browser.try_login(auth_time=earlier):
            time.sleep(PAUSE_SECONDS)
            expect(browser.try_login(auth_time=earlier), "the login is still refused after the pause")
        expect(browser.is_logged_in(), "the user cannot log in again")

    def many_repeats(self) -> None:
        """The site keeps 100 markers for a user."""
        sub, now = secrets.token_hex(), int(time.time())
        self.provider.send(self.provider.sign(sub=sub, iat=now + 60))
        old = self.provider.sign(sub=sub, iat=now - 60)
        for _ in range(101):
            self.provider.send(old)
        expect(not self.browser().try_login(sub=sub), "repeats of an old token have evicted the marker of a newer one")

    def wrong_tokens(self) -> None:
        (browser,) = self.log_in(1)
        now, key = int(time.time()), self.provider.key
        cases: dict[str, dict[str, Any]] = {
            "another key": {"key": new_rsa_key(kid=key.kid)},
            "an unknown key": {"key": new_rsa_key(kid="unknown")},
            "no signature": {"algorithm": "none"},
            "the public key as a secret": {"key": SYMKey(key=json.dumps(key.serialize()), kid=key.kid), "algorithm": "HS256"},
            "another issuer": {"iss": "https://other.example"},
            "another audience": {"aud": ["other"]},
            "a past exp": {"iat": now - 900, "exp": now - 600},
            "a future iat": {"iat": now + 600, "exp": now + 900},
            "another event": {"events": {"other": {}}},
            "a list of events": {"events": list(EVENTS)},
            "a nonce": {"nonce": "n"},
            "neither sub nor sid": {"sub": None, "sid": None},
            **{f"no {claim}": {claim: None} for claim in ("iss", "aud", "iat", "events")},
        }
        names: dict[str, Any] = {"sub": browser.sub, "sid": browser.sid}
        for what, changes in cases.items():
            self.provider.send(self.provider.sign(**names | changes), 400, f"a token with {what}")
        for junk in "", "junk", "a.b.c", "é.é.é":
            self.provider.send(junk, 400, f"the token '{junk}'")
        self.provider.send(self.provider.sign(sub="another", sid=browser.sid))
        expect(browser.is_logged_in(), "a wrong token has ended the session")
        self.provider.send(self.provider.sign(**names))
        expect(not browser.is_logged_in(), "the token from which the wrong ones derive ends nothing")

    def killed_node(self) -> None:
        own, other = self.log_in(2)
        # The site prefers the first node until it fails.
        self.nodes.crash("n1")
        expect(own.is_logged_in(), "a killed node has logged a user out")
        self.provider.log_out(own.sid)
        expect(not own.is_logged_in() and other.is_logged_in(), "the logout has not ended exactly its own session")

    def total_outage(self) -> None:
        (browser,) = self.log_in(1)
        form, token = browser.form(), self.provider.sign(sid=browser.sid)
        for name in "n2", "n3":
            self.nodes.crash(name)
        for reply in browser.ask("/"), browser.ask("/logout", form):
            expect(reply.status_code == 503 and "Set-Cookie" not in reply.headers, f"{reply.url} got {reply.status_code}")
        self.provider.send(token, 503)
        self.nodes.start()
        expect(browser.is_logged_in(), "the outage has logged a user out")
        self.provider.send(token)
        expect(not browser.is_logged_in(), "the repeated token ends nothing")

    def short_idle_timeout(self) -> None:
        """The pointer is never used, and must still live as long as the session."""
        self.nodes.tool(f"policy set default --idle {IDLE_SECONDS}s --user operator --password-file operator")
        (browser,) = self.log_in(1)
        for _ in range(IDLE_SECONDS + 3):
            time.sleep(1)
            expect(browser.is_logged_in(), "a session in use has expired")
        self.provider.log_out(browser.sid)
        expect(not browser.is_logged_in(), "the pointer has expired before its session")


@contextlib.contextmanager
def deployment(work: pathlib.Path) -> Iterator[Trial]:
    site_port, provider_port, *free = free_ports(14)
    ports = [free[first:first + 4] for first in (0, 4, 8)]
    urls = {f"n{number}": f"http://127.0.0.1:{own[-1]}" for number, own in enumerate(ports, 1)}
    site = f"http://127.0.0.1:{site_port}"
    with Nodes(work, configuration("groups: 4", ports)) as nodes:
        nodes.start().tool("policy set notes")
        (work / "operator").write_text(json.loads(nodes.tool("users add operator --role operator --json"))["password"])
        added = nodes.tool("users add app --role app --json --user operator --password-file operator")
        (work / "app").write_text(json.loads(added)["password"])
        provider = Provider(provider_port, site)
        environment = os.environ | {
            "SITE_URL": site, "SITE_SECRET": secrets.token_hex(),
            "OIDC_ISSUER": provider.issuer, "OIDC_CLIENT_ID": CLIENT, "OIDC_CLIENT_SECRET": SECRET,
            "HOLDFAST_URLS": ",".join(urls.values()), "HOLDFAST_USER": "app", "HOLDFAST_PASSWORD_FILE": "app",
        }
        command = ["flask", "--app", ROOT / "docs/examples/oidc/website.py", "run", "--port", site_port]
        with running(work, site_port, *command, env=environment):
            try:
                yield Trial(nodes, urls, site, provider)
            except Failed:
                say("\n".join(["the end of the site's log:", *(work / f"{site_port}.log").read_text().splitlines()[-25:]]))
                raise


def main() -> int:
    try:
        # idpyoidc writes its keys into the current directory.
        with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), deployment(pathlib.Path(folder)) as trial:
            repeated = [trial.login, trial.plain_logout, trial.logout_tokens, trial.overtaking_logouts]
            for step in (*repeated, trial.wrong_callbacks, trial.wrong_tokens, trial.real_tokens,
                         trial.times_and_sids, trial.logins_around_a_logout, trial.immediate_login, trial.many_repeats,
                         trial.killed_node, *repeated, trial.total_outage, trial.short_idle_timeout):
                step()
                say(f"ok: {step.__name__.replace('_', ' ')}")
    except Failed as error:
        say(f"FAILED: {error}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
