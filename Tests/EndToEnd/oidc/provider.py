"""Serves idpyoidc's OpenID provider from a thread. It asks for no password: the test names the user."""
import contextlib
import json
import logging
import secrets
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import flask  # type: ignore[import]
import requests  # type: ignore[import]
from cryptojwt.jws.jws import JWS, factory  # type: ignore[import]
from harness import expect
from idpyoidc.server import Server  # type: ignore[import]
from idpyoidc.server.configure import OP_DEFAULT_CONFIG  # type: ignore[import]
from werkzeug.serving import make_server  # type: ignore[import]

CLIENT, SECRET = "site", secrets.token_hex(24)
PASSWORD, MFA = "urn:oasis:names:tc:SAML:2.0:ac:classes:Password", "https://refeds.org/profile/mfa"
EVENTS: dict[str, Any] = {"http://schemas.openid.net/event/backchannel-logout": {}}


def user_claims(user: str, *_: object, **__: object) -> dict[str, Any]:
    return {"amr": ["pwd", "otp"]} if user.startswith("mfa") else {}


class Provider:
    def __init__(self, port: int, site: str) -> None:
        self.issuer, self.logout_url = f"http://127.0.0.1:{port}", f"{site}/backchannel-logout"
        # The claims of the latest ID token.
        self.claims: dict[str, Any] = {}
        self.changes: dict[str, Any] = {}
        # Runs after an ID token is signed, and before the site gets it.
        self.before_reply: Callable[[], object] = lambda: None
        anybody: dict[str, Any] = {"class": "idpyoidc.server.user_authn.user.NoAuthn", "kwargs": {"user": ""}}
        logout = {"path": "session", "class": "idpyoidc.server.oidc.session.Session", "kwargs": {}}
        id_token = {"class": "idpyoidc.server.token.id_token.IDToken", "kwargs": {"base_claims": {"amr": None}}}
        self.server = Server({
            "issuer": self.issuer,
            "key_conf": {"key_defs": [{"type": "RSA", "use": ["sig"]}], "uri_path": "jwks"},
            "endpoint": OP_DEFAULT_CONFIG["endpoint"] | {"session": logout},
            "token_handler_args": {"code": {"lifetime": 600}, "token": {"lifetime": 600}, "id_token": id_token},
            "authentication": {acr: {"acr": acr, **anybody} for acr in (PASSWORD, MFA)},
            "userinfo": {"class": lambda **_: user_claims, "kwargs": {}},
            "add_on": {"pkce": {"function": "idpyoidc.server.oauth2.add_on.pkce.add_support", "kwargs": {"essential": True}}},
        })
        self.server.context.cdb[CLIENT] = {
            "client_id": CLIENT, "client_secret": SECRET, "redirect_uris": [(f"{site}/callback", {})],
            "allowed_scopes": ["openid"], "id_token_signed_response_alg": "RS256", "backchannel_logout_uri": self.logout_url,
        }
        app = flask.Flask(__name__)
        app.get("/.well-known/openid-configuration", endpoint="metadata")(lambda: dict(self.server.context.provider_info))
        app.get("/jwks", endpoint="jwks")(lambda: self.server.keyjar.export_jwks())
        app.get("/authorization")(self.authorize)
        app.post("/token")(self.issue_tokens)
        logging.getLogger("werkzeug").setLevel(logging.ERROR)
        # It logs the wrong PKCE verifier, which the test sends on purpose.
        logging.getLogger("idpyoidc.server.oauth2.add_on.pkce").disabled = True
        threading.Thread(target=make_server("127.0.0.1", port, app, threaded=True).serve_forever, daemon=True).start()

    def process(self, name: str, parameters: dict[str, str]) -> Any:
        endpoint = self.server.get_endpoint(name)
        details = {"headers": {key.lower(): value for key, value in flask.request.headers}}
        parsed = endpoint.parse_request(parameters, http_info=details)
        result = parsed if "error" in parsed else endpoint.process_request(parsed, http_info=details)
        if "error" in result:
            flask.abort(flask.make_response(dict(result), 400))
        return endpoint.do_response(request=parsed, **result)["response"]

    def authorize(self) -> Any:
        parameters = flask.request.args.to_dict()
        user = parameters.pop("user")
        acr = MFA if user.startswith("mfa") else PASSWORD
        self.server.context.authn_broker.pick(acr)[0]["method"].user = user
        return flask.redirect(self.process("authorization", parameters | {"acr_values": acr}))

    @contextlib.contextmanager
    def changing(self, **changes: object) -> Iterator[None]:
        """Replaces these claims in ID tokens. `None` removes a claim."""
        self.changes = changes
        yield
        self.changes = {}

    def issue_tokens(self) -> Any:
        tokens = json.loads(self.process("token", flask.request.form.to_dict()))
        self.claims = factory(tokens["id_token"]).jwt.payload() | self.changes
        if self.changes:
            tokens["id_token"] = self.encode(self.claims, "JWT")
        self.before_reply()
        return tokens

    def log_out(self, sid: str) -> None:
        """Lets idpyoidc create and send its own logout token, which has only `sid`."""
        self.server.get_endpoint("session").do_verified_logout(sid)

    def encode(self, claims: dict[str, Any], header_type: str, key: Any = None, algorithm: str = "RS256") -> str:
        """Returns a token, by default signed with the published key. `None` removes a claim."""
        payload = json.dumps({name: value for name, value in claims.items() if value is not None})
        return str(JWS(payload, alg=algorithm).sign_compact([key or self.key], protected={"typ": header_type}))

    def sign(self, key: Any = None, algorithm: str = "RS256", header_type: str = "logout+jwt", **changes: object) -> str:
        """Returns a logout token."""
        now = int(time.time())
        claims = {"iss": self.issuer, "aud": CLIENT, "iat": now, "exp": now + 120, "jti": secrets.token_hex(), "events": EVENTS}
        return self.encode(claims | changes, header_type, key, algorithm)

    def real_shapes(self) -> dict[str, dict[str, Any]]:
        """Returns the arguments of `sign` for the logout token of each provider in the guide. `log_out` covers idpyoidc."""
        return {
            # keycloak/keycloak at f78307e7: initLogoutToken in DefaultTokenManager.java, and LogoutToken.java.
            "Keycloak": {"sub": str(uuid.uuid4()), "sid": secrets.token_urlsafe(18), "typ": "Logout"},
            # The same, for a client that requires no session in the logout, and has its offline sessions revoked.
            "Keycloak without sid": {"sub": str(uuid.uuid4()), "typ": "Logout",
                                     "events": EVENTS | {"revoke_offline_access": True}},
            # The example request in auth0.com/docs/authenticate/login/logout/back-channel-logout/configure-back-channel-logout.
            "Auth0": {"header_type": "JWT", "sub": f"auth0|{secrets.token_hex(12)}", "sid": secrets.token_urlsafe(24),
                      "trace_id": secrets.token_hex(8)},
            # goauthentik/authentik at f133adfc: create_logout_token in providers/oauth2/utils.py.
            "authentik": {"sub": secrets.token_hex(), "sid": secrets.token_hex(), "exp": int(time.time()) + 3600},
            # ory/hydra at 4174065f: executeBackChannelLogout in consent/strategy_default.go.
            "Ory Hydra": {"header_type": "JWT", "sid": str(uuid.uuid4()), "aud": [CLIENT], "exp": None},
        }

    @property
    def key(self) -> Any:
        return self.server.keyjar.get_signing_key("RSA")[0]

    def send(self, token: str, status: int = 200, what: str = "a logout token") -> None:
        found = requests.post(self.logout_url, data={"logout_token": token}, timeout=60).status_code
        expect(found == status, f"{what} got {found} instead of {status}")
