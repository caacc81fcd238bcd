"""A web site that logs in through an OpenID provider. docs/guides/identity-providers.md explains it, and how to start it."""

import hashlib
import hmac
import json
import math
import os
import secrets
import time
from pathlib import Path
from typing import Any

import requests  # type: ignore[import]
from authlib.integrations.flask_client import OAuth, OAuthError  # type: ignore[import]
from authlib.oauth2.claims import JWTClaims  # type: ignore[import]
from flask import Flask, abort, redirect, render_template_string, request  # type: ignore[import]

Object = dict[str, Any]

SITE, ISSUER, CLIENT = os.environ["SITE_URL"], os.environ["OIDC_ISSUER"], os.environ["OIDC_CLIENT_ID"]
NODES = os.environ.get("HOLDFAST_URLS", "http://127.0.0.1:7401,http://127.0.0.1:7402,http://127.0.0.1:7403").split(",")
CONNECTION: Object = {"timeout": 3, "verify": os.environ.get("HOLDFAST_CERTIFICATE_AUTHORITY", True)}
if "HOLDFAST_USER" in os.environ:
    CONNECTION["auth"] = os.environ["HOLDFAST_USER"], Path(os.environ["HOLDFAST_PASSWORD_FILE"]).read_bytes().rstrip(b"\r\n")
COOKIE = "__Host-session"
ATTRIBUTES: Object = {"secure": True, "httponly": True, "samesite": "Lax"}
SESSION_SECONDS, LOGIN_SECONDS = 12 * 3600, 600
# Put your provider's values of `acr` here. All others count as level 1.
LEVELS = {"https://refeds.org/profile/mfa": 2}
LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout"
# Ory Hydra's logout tokens have no `exp`. Authlib checks it if it is present, and requires it of ID tokens.
CLAIMS = {"iat": {"essential": True}, "iss": {"essential": True, "value": ISSUER}, "aud": {"essential": True, "value": CLIENT}}
PAGE = """<p>{{ subject }}, level {{ aal }}</p>
<form method="post" action="/logout"><input type="hidden" name="csrf" value="{{ fields.csrf }}"><button>Log out</button></form>"""

app = Flask(__name__)
# Flask's own signed cookie holds only the state, nonce and PKCE verifier of a login in progress.
app.config.update(SECRET_KEY=os.environ["SITE_SECRET"], SESSION_COOKIE_NAME="__Host-login",
                  SESSION_COOKIE_SECURE=True, SESSION_COOKIE_SAMESITE="Lax", MAX_CONTENT_LENGTH=65_536)
provider = OAuth(app).register(
    "provider", client_id=CLIENT, client_secret=os.environ["OIDC_CLIENT_SECRET"],
    server_metadata_url=f"{ISSUER.rstrip('/')}/.well-known/openid-configuration",
    client_kwargs={"scope": "openid", "code_challenge_method": "S256", "default_timeout": 10})
# The index of the node that a call tries first, so that a frozen node does not delay every call.
preferred = 0


def holdfast(operation: str, **members: Any) -> Object:
    """Calls one node after the other. Returns an empty object if an id gives no access."""
    global preferred
    headers, node = {"Idempotency-Key": secrets.token_urlsafe()}, preferred
    for attempt in range(max(6, len(NODES))):
        try:
            reply = requests.post(f"{NODES[node]}/v1/{operation}", json=members, headers=headers, **CONNECTION)
            body: Object = reply.json()
            if reply.status_code == 200:
                return body
            if "session" in body or body["code"] == "wrong-kind-of-token":
                return {}
            app.logger.warning("holdfast: %s", body["detail"])
            if body["retry"] != "safe":
                break
        except requests.RequestException as error:
            app.logger.warning("holdfast: %s", error)
        preferred = node = (node + 1) % len(NODES)
        time.sleep(0.1 * attempt)
    raise abort(503)


def origin() -> Object:
    # Only the reverse proxy can connect, and it writes the last entry. Others may be forged.
    address = request.headers.get("X-Forwarded-For", "").rpartition(",")[2].strip()
    return {"ip": address or request.remote_addr, "agent": request.headers.get("User-Agent") or None}


def current_session() -> Object:
    """Returns the browser's session, or an empty object. Refuses a write that lacks the session's CSRF token."""
    cookie = request.cookies.get(COOKIE)
    session = holdfast("sessions/validate", id=cookie, fields=["csrf"], **origin()) if cookie else {}
    if "csrf" not in session.get("fields", {}):
        # The id of a phone's session, for example, is no cookie of this site.
        session = {}
    if request.method not in ("GET", "HEAD"):
        if not session:
            abort(redirect("/", 303))
        if not hmac.compare_digest(session["fields"]["csrf"].encode(), request.form.get("csrf", "").encode()):
            abort(403)
    return session


def scoped(claim: str, value: str) -> str:
    """Returns a short name for a `sid` or `sub`, which is unique only within its issuer. `no-sid` takes a `sub`."""
    return f"{claim}:{hashlib.sha256(json.dumps([ISSUER, value]).encode()).hexdigest()}"


def leave_note(subject: str, seconds: int, text: str) -> None:
    """Stores a pointer or a marker as a session, and discards its id. A list returns `device`, but no fields."""
    holdfast("sessions", subject=subject, policy="notes", idle=0, ttl=seconds, device=text, max={"count": 100, "action": "evict"})


def notes(subject: str) -> list[str]:
    return [note["device"] for note in holdfast("sessions/list", subject=subject, count=100)["sessions"]]


def last_logout(name: str) -> int:
    """Returns the highest `iat` in the markers for a name from `scoped`, or 0."""
    return max(map(int, notes(f"logout:{name}")), default=0)


def leave_marker(name: str, iat: int) -> None:
    # Repeats of an old token must not evict the marker of a newer one.
    if iat > last_logout(name):
        leave_note(f"logout:{name}", 2 * LOGIN_SECONDS, str(iat))


@app.get("/")
def home() -> Any:
    session = current_session()
    page = render_template_string(PAGE, **session) if session else '<a href="/login">Log in</a>'
    return page, {"Cache-Control": "no-store"}


@app.get("/login")
def log_in() -> Any:
    return provider.authorize_redirect(f"{SITE}/callback", state=f"{time.time()}_{secrets.token_urlsafe()}")


@app.get("/callback")
def finish_login() -> Any:
    try:
        claims = provider.authorize_access_token(claims_options=CLAIMS).get("userinfo") or abort(400)
    except OAuthError:
        abort(400)
    # Authlib has compared the state with the signed cookie, so the browser cannot have changed this time.
    elapsed = max(0, time.time() - float(request.args["state"].partition("_")[0]))
    # The earliest second, by the provider's clock, in which it can have made this login. `iat` alone is too late:
    # it is the time of this callback, which a browser can delay until after a logout.
    login_time = int(max(claims["iat"] - math.ceil(elapsed), claims.get("auth_time") or 0))
    sub, sid = claims["sub"], claims.get("sid")
    name = scoped("sid", sid) if sid else scoped("no-sid", sub)
    if sid:
        leave_note(name, SESSION_SECONDS + 2 * LOGIN_SECONDS, sub)
    fields = {"csrf": secrets.token_urlsafe(), "issuer": ISSUER, "sid": name, "login_time": str(login_time)}
    session = holdfast("sessions", subject=f"{ISSUER}|{sub}", ttl=SESSION_SECONDS, fields=fields,
                       aal=LEVELS.get(claims.get("acr"), 1), amr=" ".join(claims.get("amr") or []) or None, **origin())
    # Only after the session exists: then a logout either finds the session, or has already left its marker.
    if login_time <= max(last_logout(name), last_logout(scoped("sub", sub))) or elapsed > LOGIN_SECONDS:
        holdfast("sessions/revoke", token=session["id"], reason="login outdated")
        # Rounding costs `login_time` up to two seconds, so an immediate redirect would be refused again, in a loop.
        return '<a href="/login">Continue to log in</a>', {"Refresh": "2; url=/login", "Cache-Control": "no-store"}
    if current_session():
        holdfast("sessions/revoke", token=request.cookies[COOKIE], reason="new login")
    response = redirect("/")
    response.set_cookie(COOKIE, session["id"], **ATTRIBUTES)
    return response


@app.post("/logout")
def log_out() -> Any:
    current_session()
    holdfast("sessions/revoke", token=request.cookies[COOKIE], reason="logout")
    response = redirect("/", 303)
    response.delete_cookie(COOKIE, **ATTRIBUTES)
    return response


@app.post("/backchannel-logout")
def log_out_for_provider() -> Any:
    """Ends the logins that the provider made up to the token's `iat`. If the token has a `sid`, only those with it or none."""
    try:
        # Checks the signature, issuer, audience and times. JWTClaims leaves out the rules that are only for ID tokens.
        claims = provider.parse_id_token({"id_token": request.form["logout_token"]}, None, CLAIMS, JWTClaims)
    except (OAuthError, ValueError):
        abort(400)
    sub, sid, events = claims.get("sub"), claims.get("sid"), claims.get("events")
    if not isinstance(events, dict) or not isinstance(events.get(LOGOUT_EVENT), dict) or "nonce" in claims or not (sub or sid):
        abort(400)
    name, iat = scoped("sid", sid) if sid else scoped("sub", sub), int(claims["iat"])
    leave_marker(name, iat)
    for user in {sub} if sub else set(notes(name)):
        matches = [("issuer", ISSUER)]
        if sid:
            leave_marker(scoped("no-sid", user), iat)
            matches = [("sid", name), ("sid", scoped("no-sid", user))]
        for field, value in matches:
            holdfast("sessions/revoke-all", subject=f"{ISSUER}|{user}", where={"name": field, "value": value},
                     up_to={"name": "login_time", "value": iat}, reason="back-channel logout")
    return "", {"Cache-Control": "no-store"}
