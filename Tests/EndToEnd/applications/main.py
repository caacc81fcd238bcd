"""Runs scripts/prove applications."""
import contextlib
import os
import pathlib
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator

import requests  # type: ignore[import]
from guide import code, save_session_engine
from harness import NODES, ROOT, Nodes, configuration, expect, running, say

SETTINGS = "groups: 3"


class Cluster(Nodes):
    def add_user(self, name: str, options: str) -> None:
        (self.work / f"{name}.password").write_text(self.tool(f"users add {name} --quiet {options}"))


class Backends:
    """Django and the phones example, which log in as one user, and the credentials that they have issued."""

    def __init__(self, cluster: Cluster, user: str, database: int) -> None:
        self.folder, self.user, self.database = cluster.work / user, user, database
        self.web, self.api = f"http://127.0.0.1:{8000 + database}", f"http://127.0.0.1:{8080 + database}"
        self.cookies: dict[str, str] = {}
        self.tokens: dict[str, str] = {}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.folder.mkdir()
        secret = self.folder.parent / f"{self.user}.password"
        location = f"{self.user}:{secret.read_text().strip()}@127.0.0.1:7201/{self.database}"
        (self.folder / "settings").write_text(code("Django").replace("127.0.0.1:6379", location))
        save_session_engine(self.folder)
        login = {"HOLDFAST_USER": self.user, "HOLDFAST_PASSWORD_FILE": str(secret), "PORT": str(8080 + self.database)}
        with (
            running(self.folder, 8000 + self.database, "gunicorn", "--bind", self.web.removeprefix("http://"),
                    "--pythonpath", ROOT / "Tests/EndToEnd/middlewares/apps", "django_app:application"),
            running(self.folder, 8080 + self.database, "python3", ROOT / "docs/examples/Phones/backend.py",
                    env=os.environ | login),
        ):
            yield

    def log_in_browser(self, subject: str) -> bool:
        reply = requests.get(f"{self.web}/login?{subject}", timeout=30)
        if reply.ok:
            self.cookies[subject] = reply.cookies["sessionid"]
        return bool(reply.ok)

    def log_in_phone(self, subject: str) -> bool:
        reply = requests.post(f"{self.api}/login", json={"user": subject, "password": "demo"}, timeout=30)
        if reply.ok:
            self.tokens[subject] = reply.json()["accessToken"]
        return bool(reply.ok)

    def log_in(self, subject: str) -> None:
        expect(self.log_in_browser(subject) and self.log_in_phone(subject), f"{self.user}: {subject} cannot log in")

    def log_out(self, subject: str) -> None:
        replies = [
            requests.get(f"{self.web}/logout", cookies={"sessionid": self.cookies[subject]}, timeout=30),
            requests.post(f"{self.api}/logout-everywhere", headers=self.bearer(subject), timeout=30),
        ]
        expect(all(reply.ok for reply in replies), f"{self.user}: {subject} cannot log out")

    def bearer(self, subject: str) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.tokens[subject]}"}

    def expect(self, status: int, subject: str, issuer: "Backends | None" = None) -> None:
        """Presents the cookie and the id that `issuer` has given to the subject."""
        issuer = issuer or self
        found = [
            requests.get(f"{self.web}/count", cookies={"sessionid": issuer.cookies[subject]}, timeout=30).status_code,
            requests.get(f"{self.api}/me", headers=issuer.bearer(subject), timeout=30).status_code,
        ]
        expect(found == [status] * 2, f"{self.user} answers {found} to {subject} of {issuer.user}, not {status}")


def expect_apart(first: Backends, second: Backends, *subjects: str) -> None:
    for own, other in (first, second), (second, first):
        for subject in subjects:
            own.expect(200, subject)
            other.expect(401, subject, issuer=own)


def move_into_application(cluster: Cluster, shop: Backends) -> None:
    shop.log_in("alice")
    cluster.tool("apps add shop --databases 1")
    cluster.tool("users move shop shop")
    # A database comes with its keys, but the sessions of SESSION commands stay in 'default'.
    expect(shop.log_in_phone("alice"), "the moved user cannot log a phone in")
    shop.expect(200, "alice")
    say("Django's login has moved into its application")


def kill_leaders(cluster: Cluster, shop: Backends, blog: Backends) -> None:
    # These lead databases 1 and 2.
    for node in NODES[1:]:
        cluster.crash(node)
        for backends in shop, blog:
            backends.log_in(node)
        expect_apart(shop, blog, "alice", node)
        shop.log_out(node)
        shop.expect(401, node)
        blog.expect(200, node)
        cluster.restart(node)
        cluster.wait_until_ready()
    say("apart while leaders are killed; a logout everywhere ends only its own application's sessions")


def fill_share(cluster: Cluster, shop: Backends, blog: Backends) -> None:
    cluster.tool("apps set shop --max-memory 64KiB")
    count = next((number for number in range(1000) if not shop.log_in_browser(f"visitor-{number}")), 0)
    expect(count > 100, "shop's share does not fill, or too early")
    expect(not shop.log_in_phone("carol"), "a full application still logs phones in")
    expect("application shop uses" in cluster.tool("top --interval 1"), "top does not name the full application")
    blog.log_in("carol")
    expect_apart(shop, blog, "alice")
    cluster.tool("apps set shop --max-memory 64MiB")
    shop.log_in("carol")
    say(f"shop was full after {count} logins, and blog's went on")


def restore(cluster: Cluster, shop: Backends, blog: Backends) -> None:
    blog.log_out("carol")
    cluster.tool("backup cluster.backup")
    cluster.wipe()
    # The restored cluster needs a new id.
    cluster.config.write_text(configuration(SETTINGS))
    for node in NODES:
        cluster.tool(f"restore cluster.backup --keep-sessions --node {node} --data data-dir/{node}")
    cluster.start()
    expect_apart(shop, blog, "alice")
    shop.expect(200, "carol")
    blog.expect(401, "carol")
    say("restored with every login, and every logout")


def main() -> None:
    cluster = Cluster(pathlib.Path(tempfile.mkdtemp(prefix="holdfast-applications-")), configuration(SETTINGS))
    os.environ["no_proxy"] = "*"
    say(f"after a failure, the logs stay in {cluster.work}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shop, blog = Backends(cluster, "shop", database=1), Backends(cluster, "blog", database=2)
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.stop)
        cluster.start()
        cluster.tool("policy set mobile --preset mobile")
        cluster.add_user("shop", "--role app")
        stack.enter_context(shop.running())
        move_into_application(cluster, shop)
        cluster.tool("apps add blog --databases 2")
        cluster.add_user("blog", "--role app --app blog")
        stack.enter_context(blog.running())
        blog.log_in("alice")
        for step in kill_leaders, fill_share, restore:
            step(cluster, shop, blog)
    shutil.rmtree(cluster.work)


if __name__ == "__main__":
    main()
