"""Single-page apps, and logins that involve several hosts."""
import time
from typing import Any

from browsers import REFRESH_COOKIE, Browser
from deployment import APP_ORIGIN, COOKIE, URL, Deployment, expect_status, page
from harness import expect, say, wait_until

FIRST, SECOND = "https://www.example.test:8000", "https://staging.example.test:8000"


def try_cors(site: Deployment, browser: Browser) -> None:
    def fetch(path: str, options: str, result: str = "reply.status") -> Any:
        return browser.evaluate(f"fetch('{FIRST}{path}', {{{options}}}).then(reply => {result}, () => 'blocked')")

    pair = site.log_in_app("spa")
    form = {"grant_type": "refresh_token", "refresh_token": pair["refresh_token"], "token": "none"}
    # Each of these headers causes a preflight.
    post = f"method: 'POST', headers: {{Authorization: 'Basic YXBwOg=='}}, body: new URLSearchParams({form})"
    bearer = f"headers: {{Authorization: 'Bearer {pair['access_token']}'}}"
    for origin, wanted in ((SECOND, ["blocked"] * 8), (APP_ORIGIN, [200, 200, 200, 401, 401, True, 200, 200])):
        browser.visit(origin + "/login")
        found = [fetch("/", bearer), fetch("/login", "headers: {DPoP: 'proof'}"), fetch("/", "credentials: 'include'"),
                 fetch("/", ""), fetch("/", "method: 'DELETE'"), fetch("/admin", bearer, "reply.headers.has('WWW-Authenticate')"),
                 fetch("/auth/token", post), fetch("/auth/revoke", post)]
        expect(found == wanted, f"a script of {origin}: expected {wanted}, found {found}")
    with site.failure("crash", "n2", "n3"):
        expect([fetch("/", bearer), fetch("/auth/token", post)] == [503, 503], "a script cannot read the status of an outage")
    say("ok: only the configured origin can use the pages and the token routes")


def try_origins(site: Deployment) -> None:
    def wait_for_binding(url: str) -> None:
        wait_until(lambda: REFRESH_COOKIE in str(browser.call("Network.getCookies", urls=[url + "/auth/refresh"])),
                   f"the login at {url} is not bound")

    with Browser(site, "cy") as browser:
        browser.visit("http://127.0.0.1:8080/")
        browser.evaluate(f"location = '{FIRST}/login?next=/login/cy'")
        wait_for_binding(FIRST)
        say("ok: a login from another site is bound by a second page")
        browser.visit(SECOND + "/login/cy")
        wait_for_binding(SECOND)
        for url in (FIRST, SECOND):
            browser.call("Network.deleteCookies", name=COOKIE, url=url)
            expect(browser.visit(url) == "cy", f"the login at {url} has ended with its first id")
        say("ok: bound logins at sibling hosts both last")
        try_cors(site, browser)


def try_polling(site: Deployment) -> None:
    wanted = {"/poll": 401, "/poll?touch=1": 401, "/?touch=0": 200, "/%3Ftouch=0": 200, "/admin?a&touch=0": 200}
    ids = {path: site.api("sessions", subject="polling", policy="brief", aal=2)["id"] for path in wanted}
    for path in wanted:
        expect_status(page(ids[path], URL + path), 200, f"{path} after the login")
    for _ in range(10):
        time.sleep(1)
        found = {path: page(ids[path], URL + path).status_code for path in wanted}
    expect(found == wanted, f"after the idle timeout: expected {wanted}, found {found}")
    say("ok: polling keeps no session alive, and only the proxy decides what is polling")
