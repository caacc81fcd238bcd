"""A backend for phones. docs/guides/phones.md explains it; main.swift is the Swift version.

    python3 docs/examples/Phones/backend.py                      # on http://127.0.0.1:8080

Another cluster, with TLS and a user of it:

    HOLDFAST_URLS=https://10.0.0.1:7401,https://10.0.0.2:7401
    HOLDFAST_CERTIFICATE_AUTHORITY=ca.pem
    HOLDFAST_USER=web HOLDFAST_PASSWORD_FILE=/run/secrets/holdfast

It accepts the password "demo", the code "123456" and the old token "old-demo": put your own checks in their place.
It needs only the standard library. In production, use a framework and keep connections open.
"""

import base64
import hashlib
import http.client
import json
import os
import ssl
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

Object = dict[str, Any]

LOCAL_NODES = "http://127.0.0.1:7401,http://127.0.0.1:7402,http://127.0.0.1:7403"
URLS = os.environ.get("HOLDFAST_URLS", LOCAL_NODES).split(",")
TLS = ssl.create_default_context(cafile=os.environ.get("HOLDFAST_CERTIFICATE_AUTHORITY"))
POLICY = os.environ.get("SESSION_POLICY", "mobile")
HEADERS = {"Content-Type": "application/json"}
if "HOLDFAST_USER" in os.environ:
    password = Path(os.environ["HOLDFAST_PASSWORD_FILE"]).read_bytes().rstrip(b"\r\n")
    login = os.environ["HOLDFAST_USER"].encode() + b":" + password
    HEADERS["Authorization"] = "Basic " + base64.b64encode(login).decode()
# The index of the node that a call tries first, so that a frozen node does not delay every call.
preferred = 0
# Stands in for your database of password hashes.
passwords: dict[str, str] = {}
passwords_lock = threading.Lock()
# Stands in for the system that you move from: the user of each token, by the token's hash.
old_tokens = {hashlib.sha256(b"old-demo").hexdigest(): "alice"}


class Refusal(Exception):
    """The status of our reply to the phone, and for a 401 the parameters of its challenge."""

    def __init__(self, status: int, challenge: str = 'error="invalid_token"') -> None:
        self.status, self.challenge = status, challenge


def holdfast(operation: str, **members: Any) -> Object:
    """Calls the API at one node after the other. The key makes every attempt the same request."""
    global preferred
    headers = {**HEADERS, "Idempotency-Key": str(uuid.uuid4())}
    body = json.dumps(members).encode()
    node = preferred
    for attempt in range(max(6, len(URLS))):
        request = urllib.request.Request(f"{URLS[node]}/v1/{operation}", body, headers)
        try:
            with urllib.request.urlopen(request, timeout=3, context=TLS) as reply:
                return dict(json.load(reply))
        except urllib.error.HTTPError as error:
            problem = json.load(error)
            # Only these two are the fault of the phone's token.
            if "session" in problem or problem["code"] == "wrong-kind-of-token":
                raise Refusal(401) from None
            print("holdfast:", problem["detail"], flush=True)
            if problem["code"] == "refused" and "key" in members:
                raise Refusal(400) from None
            if problem["retry"] != "safe":
                raise Refusal({"invalid-member": 400, "conflict": 409}.get(problem["code"], 503)) from None
        except (OSError, http.client.HTTPException) as error:
            print("holdfast:", error, flush=True)
        preferred = node = (node + 1) % len(URLS)
        time.sleep(0.1 * attempt)
    # Never 401: the phone would delete its tokens.
    raise Refusal(503)


def accepts(user: str, password: object) -> bool:
    return password == passwords.get(user, "demo")


def log_out_everywhere(user: str) -> None:
    # The old tokens first: the second check of a login depends on this order.
    for key, owner in old_tokens.copy().items():
        if owner == user:
            old_tokens.pop(key, None)
    holdfast("sessions/revoke-all", subject=user)


def tokens(session: Object) -> Object:
    return {"accessToken": session["id"], "refreshToken": session["refresh_token"]}


class Backend(BaseHTTPRequestHandler):
    def origin(self) -> Object:
        """The phone's address and user agent, for the dashboard and for reports of a theft."""
        # Only the reverse proxy can connect, and it writes the last entry. Others may be forged.
        address = ",".join(self.headers.get_all("X-Forwarded-For", [])).rpartition(",")[2].strip()
        agent = self.headers.get("User-Agent", "").encode("latin-1").decode(errors="replace")
        return {"ip": address or self.client_address[0], "agent": agent or None}

    def session(self, aal: int = 1) -> Object:
        scheme, _, token = self.headers.get("Authorization", "").partition(" ")
        # A library with a DPoP key may use that scheme, although the id is a bearer token.
        if scheme.lower() not in ("bearer", "dpop"):
            raise Refusal(401)
        session = holdfast("sessions/validate", id=token.strip(), fields=["old-token"], **self.origin())
        # The phone has stored its new pair, so it needs the old token no more.
        if key := session.get("fields", {}).get("old-token"):
            old_tokens.pop(key, None)
            holdfast("fields/unset", id=token.strip(), names=["old-token"])
        if session["aal"] < aal:
            raise Refusal(401, f'error="insufficient_user_authentication", acr_values="{aal}"')
        return session

    def log_in(self, body: Object) -> Object:
        """With a code, this is a step-up. The phone ends its previous session once it has stored the new pair."""
        user, code = body.get("user"), body.get("code")
        if not isinstance(user, str):
            raise Refusal(400)
        if not accepts(user, body.get("password")) or code not in (None, "123456"):
            raise Refusal(401)
        options: Object = {"aal": 2, "amr": "pwd otp"} if code else {"aal": 1, "amr": "pwd"}
        return self.create(user, body, options, lambda: accepts(str(user), body.get("password")))

    def move(self, body: Object) -> Object:
        """Exchanges a token of the previous system. The token stays valid for now, because the reply may be lost."""
        key = hashlib.sha256(str(body["oldToken"]).encode(errors="replace")).hexdigest()
        if not (user := old_tokens.get(key)):
            raise Refusal(401)
        options = {"aal": 1, "amr": "old-token", "fields": {"old-token": key}, "device_id": body.get("deviceId") or key}
        return self.create(user, body, options, lambda: key in old_tokens)

    def create(self, user: str, body: Object, options: Object, is_still_allowed: Callable[[], bool]) -> Object:
        options = {"device": body.get("device"), "device_id": body.get("deviceId") or None, **self.origin()} | options
        if "DPoP" in self.headers:
            options["key"] = self.headers["DPoP"]
        session = holdfast("sessions", subject=user, policy=POLICY, refresh=True, **options)
        # Again: a change of the password may have ended all sessions before this one existed.
        if not is_still_allowed():
            holdfast("sessions/revoke-handle", handle=session["handle"], subject=user, reason="old password")
            raise Refusal(401)
        return tokens(session) | {
            "access_token": session["id"],
            "refresh_token": session["refresh_token"],
            "token_type": "Bearer",
            "expires_in": (session["id_expires_at"] - session["created_at"]) // 1000,
        }

    def change_password(self, body: Object) -> None:
        user, new = self.session()["subject"], body.get("newPassword")
        if not isinstance(new, str) or not new:
            raise Refusal(400)
        # Store first, then log out: the second check of a login depends on this order.
        with passwords_lock:
            # Also accepts a repeated change, whose logout may have failed.
            if not accepts(user, body.get("password")) and not accepts(user, new):
                raise Refusal(403)
            passwords[user] = new
        log_out_everywhere(user)

    def route(self, body: Object) -> Object | list[Object] | None:
        token = str(body.get("refreshToken", ""))
        match self.command, self.path:
            case "POST", "/login":
                return self.move(body) if "oldToken" in body else self.log_in(body)
            case "GET", "/me":
                return {"user": self.session()["subject"]}
            case "POST", "/refresh":
                return tokens(holdfast("sessions/refresh", refresh_token=token, **self.origin()))
            case "POST", "/step-up":
                # The code is checked for the user of the id, so the token must be of the same session.
                if not token.startswith(self.session()["handle"]) or body.get("code") != "123456":
                    raise Refusal(403)
                return tokens(holdfast("sessions/refresh", refresh_token=token, aal=2, amr="pwd otp", **self.origin()))
            case "GET", "/payments":
                return {"user": self.session(aal=2)["subject"]}
            case "GET", "/devices":
                own = self.session()
                return [
                    {"handle": s["handle"], "device": s["device"], "isThisOne": s["handle"] == own["handle"]}
                    for s in holdfast("sessions/list", subject=own["subject"], count=4096)["sessions"]
                ]
            case "POST", "/logout":
                if not token:
                    raise Refusal(400)
                holdfast("sessions/revoke", token=token, reason="logout")
            case "POST", "/logout-device":
                holdfast("sessions/revoke-handle", handle=body.get("handle"), subject=self.session()["subject"])
            case "POST", "/logout-everywhere":
                log_out_everywhere(self.session()["subject"])
            case "POST", "/password":
                self.change_password(body)
            case _:
                raise Refusal(404)
        return None

    def read_body(self) -> Object:
        try:
            length = min(max(int(self.headers.get("Content-Length", 0)), 0), 16_384)
            return dict(json.loads(self.rfile.read(length) or b"{}"))
        except (ValueError, TypeError):
            raise Refusal(400) from None

    def do_POST(self) -> None:
        try:
            result = self.route(self.read_body())
            self.send_response(204 if result is None else 200)
        except Refusal as refusal:
            result = None
            self.send_response(refusal.status)
            if refusal.status == 401:
                self.send_header("WWW-Authenticate", f"Bearer {refusal.challenge}")
        self.send_header("Content-Type", "application/json")
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        if result is not None:
            self.wfile.write(json.dumps(result).encode())

    do_GET = do_POST


ThreadingHTTPServer(("127.0.0.1", int(os.environ.get("PORT", 8080))), Backend).serve_forever()
