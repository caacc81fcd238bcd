"""An OpenID provider and an upstream for oauth2-proxy. Any code logs in the user of that name.

An access token is "NAME COUNT", with the number of the user's refreshes. The upstream returns the token that it gets.
"""
import base64
import collections
import http.server
import json
import subprocess
import sys
import time
import urllib.parse

from gate import pass_gate

PORT = int(sys.argv[1])
URL = f"http://127.0.0.1:{PORT}"
refreshes: collections.Counter[str] = collections.Counter()


def openssl(command: str, data: str = "") -> bytes:
    return subprocess.run(["openssl", *command.split()], input=data.encode(), capture_output=True, check=True).stdout


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def id_token(user: str) -> str:
    claims = {"iss": URL, "aud": "web", "sub": user, "email": f"{user}@example.com", "exp": int(time.time()) + 3600}
    text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    return f"{text}.{encode(openssl('dgst -sha256 -sign key.pem', text))}"


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, text: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self) -> None:
        is_document = self.path in DOCUMENTS
        self.reply(json.dumps(DOCUMENTS[self.path]) if is_document else self.headers.get("X-Forwarded-Access-Token", ""))

    def do_POST(self) -> None:
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        user = form.get("code") or form["refresh_token"]
        tokens = {"token_type": "Bearer", "expires_in": 3600, "refresh_token": user}
        if "code" in form:
            tokens["id_token"] = id_token(user)
        else:
            pass_gate()
            time.sleep(0.05)  # Without a lock, parallel requests would all refresh.
            refreshes[user] += 1
        self.reply(json.dumps(tokens | {"access_token": f"{user} {refreshes[user]}"}))


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


openssl("genrsa -out key.pem 2048")
MODULUS = bytes.fromhex(openssl("rsa -in key.pem -noout -modulus").decode().split("=")[1])
DOCUMENTS = {
    "/.well-known/openid-configuration": {
        "issuer": URL, "authorization_endpoint": f"{URL}/login", "token_endpoint": f"{URL}/token", "jwks_uri": f"{URL}/keys",
    },
    "/keys": {"keys": [{"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": encode(MODULUS)}]},
}
Server(("127.0.0.1", PORT), Handler).serve_forever()
