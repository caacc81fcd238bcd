"""Checks a proxy in front of an old Redis, which has TLS and a password."""
import contextlib
import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator

from deployment import PORT, REDIS_PORT, REDIS_TLS_PORT, Deployment, get, mebibytes, metrics
from harness import expect, running, wait_until
from resp import Connection, Reply, TypedConnection

OK = Reply("+", b"OK")
URL = f"redis://127.0.0.1:{REDIS_PORT}"
TLS = f"--others rediss://localhost:{REDIS_TLS_PORT} --others-ca redis.pem --others-cert redis.pem --others-key redis.key"
# As express-session writes it.
VALUE = '{"cookie":{"originalMaxAge":null}}'


def session(number: int) -> str:
    return f"sess:{number:032}"


@contextlib.contextmanager
def old_redis(nodes: Deployment, *options: object) -> Iterator[int]:
    if not (nodes.work / "redis.pem").exists():
        subject = "-subj /CN=localhost -addext subjectAltName=DNS:localhost"
        nodes.run(*f"openssl req -x509 -newkey rsa:2048 -nodes -keyout redis.key -out redis.pem {subject}".split())
    tls = f"--tls-port {REDIS_TLS_PORT} --tls-cert-file redis.pem --tls-key-file redis.key --tls-ca-cert-file redis.pem"
    command = ["redis-server", "--bind", "127.0.0.1", "--port", REDIS_PORT, "--save", "", *tls.split(), *options]
    with running(nodes.work, REDIS_PORT, *command) as pid:
        yield pid


def wait_for_redis() -> None:
    wait_until(lambda: metrics()["others_usable"] == 1, "the proxy does not reach the old Redis")


def scan(client: TypedConnection, pattern: str) -> list[str]:
    cursor, found = b"0", []
    while True:
        position, page = client.ask("SCAN", cursor, "MATCH", pattern, "COUNT", 1).value
        cursor = position.value
        found += [key.value.decode() for key in page.value]
        if cursor == b"0":
            return sorted(set(found))


def check_wrong_others(nodes: Deployment) -> None:
    cases = [
        ("--others redis://:secret@127.0.0.1:1", 64, "list of processes"),
        (f"--others redis://localhost:{PORT}", 64, "own address"),
        (f"--others {URL}/1", 64, "no database"),
        (f"--others {URL} --others-password-file password", 64, "--share-login"),
        (f"--others {URL} --others-password-file none --share-login", 78, "none"),
        ("--sessions login:", 64, "needs --others"),
    ]
    for options, code, cause in cases:
        command = nodes.command(f"--listen {PORT} {options}")
        done = subprocess.run(command, cwd=nodes.work, capture_output=True, text=True, timeout=60, check=False)
        expect(done.returncode == code and cause in done.stderr, f"{options}: code {done.returncode}: {done.stderr}")
        expect("secret" not in done.stderr, "an error shows the password")
    with old_redis(nodes), nodes.proxy(f"--others rediss://localhost:{REDIS_TLS_PORT}"), nodes.client() as client:
        expect(b"not trusted" in client.ask("GET", "a").value, "an unknown authority is not named")


def check_move(nodes: Deployment) -> None:
    """Moves in and back, with one login for both sides."""
    login = ["--user", "web", "on", f">{nodes.password}", "~*", "&*", "+@all", "--requirepass", "other"]
    source = f"redis://web@127.0.0.1:{REDIS_PORT}/5"
    with old_redis(nodes, *login), contextlib.closing(Connection(REDIS_PORT)) as direct:
        direct.ask_all([["AUTH", "other"], ["SELECT", 5], ["SET", "cache", 1], ["ZADD", "jobs", 1, session(1)]])
        direct.ask_all([["SET", session(number), VALUE] for number in (1, 2)])
        report = json.loads(nodes.tool(f"import {source} --others --source-password-file password --json"))
        expect((report["copied"], report["skipped"]) == (2, 0), f"the import takes other keys: {report}")
        nodes.tool("import --finish --database 5")
        with nodes.proxy(f"{TLS} --sessions login:"), nodes.client() as client:
            client.ask_all([["SELECT", 5], ["SET", "login:1", 1], ["DEL", session(1)], ["SET", session(3), VALUE]])
            expect(client.ask("GET", session(1)).value is None, "the outdated copy is read")
            expect({key.value for key in client.ask("KEYS", "*").value} == {b"cache", b"jobs"}, "all keys include sessions")
            expect(len(client.ask("KEYS", "sess:*").value) == 2, "the sessions are not listed")
            client.ask("SET", "session-count", 2)
            found = scan(client, "sess*")
            expect(found == sorted(["session-count", session(2), session(3)]), f"a search of both sides: {found}")
            client.ask("DEL", "session-count")
            refusal = client.ask("DEL", "cache", session(2)).value
            expect(b"'sess:'" in refusal and b"'cache'" in refusal and direct.ask("EXISTS", "cache") == 1, f"mixed: {refusal}")
            expect(metrics()["mixed_requests_total"] == 1, "the refusal is not counted")
        export = f"export {source} --others --replace --target-password-file password"
        expect(not nodes.tool(export, check=False), "an export leaves the keys of a prefix behind")
        nodes.tool(f"{export} --sessions login:")
        keys = {key.decode() if isinstance(key, bytes) else key for key in direct.ask("KEYS", "*")}
        expect(keys == {"cache", "jobs", "login:1", session(2), session(3)}, f"after going back: {keys}")
        command = f"import {source} --database 6 --source-password-file password --config {nodes.config}".split()
        done = subprocess.run(["holdfast", *command], cwd=nodes.work, capture_output=True, text=True, check=False)
        expect("would fail here: ZADD" in done.stderr, f"an import of all keys: {done.stderr}")


def check_each_side_alone(nodes: Deployment) -> None:
    (nodes.work / "redis.password").write_text("old\n")
    (nodes.work / "redis.password").chmod(0o600)
    with nodes.proxy(f"{TLS} --others-password-file redis.password --share-login"), nodes.client() as client:
        expect(client.ask("SET", session(4), VALUE) == OK, "no session is served before the old Redis starts")
        expect(client.ask("GET", "a").value.startswith(b"LOADING") and get("/readyz")[0] == 200, "the old Redis seems up")
        with old_redis(nodes, "--requirepass", "old") as pid:
            wait_for_redis()
            expect(client.ask("FLUSHALL") == OK and client.ask("EXISTS", session(4)).value == b"1", "a flush ends a session")
            with nodes.frozen(*nodes.children), nodes.client() as other:
                expect(other.ask("INCR", "a").value == b"1", "the old Redis is not served without the nodes")
            nodes.wait_until_ready()
            os.kill(pid, signal.SIGSTOP)
            replies = client.ask_all([["INCR", "a"], ["GET", session(4)]] * 20)
            expect([reply.kind for reply in replies] == ["-", "$"] * 20, f"beside a frozen Redis: {replies}")
            with nodes.client() as other:
                expect(other.ask("SELECT", 0) == OK, "a new client waits for a frozen Redis")
            os.kill(pid, signal.SIGCONT)
            wait_for_redis()
            expect(int(client.ask("GET", "a").value) <= 2, "a request was repeated")


def check_workers(nodes: Deployment) -> None:
    with old_redis(nodes), nodes.proxy(TLS) as pid, nodes.client() as client, nodes.client() as worker:
        def blocked(count: int) -> None:
            wait_until(lambda: b"blocked_clients:%d" % count in client.ask("INFO").value, f"not {count} workers wait")

        with nodes.client() as leaving:
            leaving.send(["BRPOP", "jobs", 0])
            blocked(1)
        blocked(0)
        worker.send(["BRPOP", "jobs", 0])
        client.ask("LPUSH", "jobs", "mail")
        expect(worker.read().value[1].value == b"mail", "the job is lost")
        client.ask("SETRANGE", "huge", 400 << 20, "x")
        with socket.create_connection(("127.0.0.1", PORT), timeout=120) as reader:
            reader.sendall(b"GET huge\r\n")
            left = (400 << 20) + len(b"$419430401\r\nx\r\n")
            while left > 0:
                part = reader.recv(1 << 16)
                expect(part, "a huge reply is cut off")
                left -= len(part)
        expect(mebibytes(pid, "VmHWM") < 200, "the proxy holds a huge reply")
