"""Destroys all nodes under load, and restores them from a followed backup. The proxy and the follower keep running."""
import contextlib
import dataclasses
import pathlib
import random
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterator

from harness import expect, is_listening, wait_until
from machines import BIN, TLS, Cluster, ask
from resp import Connection, fields

PORT = 16379
RESTORE = "holdfast restore copy --keys saved-keys"


@dataclasses.dataclass
class Phone:
    pair: dict[str, str]
    is_live: bool = True
    # When its last change was acknowledged; infinite while one is under way.
    changed: float = dataclasses.field(default_factory=time.monotonic)

    def refresh(self, connection: Connection) -> None:
        self.pair = fields(connection.ask("SESSION", "REFRESH", self.pair["refresh-token"]))
        expect("refresh-token" in self.pair, f"a phone's refresh gets {self.pair}")


class Site:
    def __init__(self, cluster: Cluster, cleanup: contextlib.ExitStack) -> None:
        self.cluster, self.cleanup = cluster, cleanup
        self.password = cluster.tool("users add web --role app --quiet 2>/dev/null").strip()
        cluster.tool("policy set default --preset mobile --replace")
        self.invite("proxy", "backups")
        self.background("proxy", "proxy", "--listen", f"127.0.0.1:{PORT}")
        wait_until(lambda: is_listening(PORT), "the proxy does not listen")
        self.follow()
        self.phones: list[Phone] = []

    def invite(self, *kinds: str) -> None:
        for kind in kinds:
            self.cluster.run(f"holdfast invite {kind} | holdfast join - --directory {kind}")

    def options(self, kind: str) -> list[str]:
        return re.findall(r"(?m)^CLUSTER=(.*)", (self.cluster.folder / kind / "cluster.env").read_text())[0].split()

    def background(self, kind: str, *words: str) -> subprocess.Popen[bytes]:
        with self.cluster.log(kind).open("ab") as log:
            command = [str(BIN / "holdfast"), *words, *self.options(kind)]
            process = self.cleanup.enter_context(subprocess.Popen(command, cwd=self.cluster.folder, stdout=log, stderr=log))
        self.cleanup.callback(process.kill)
        return process

    def follow(self) -> None:
        self.follower = self.background("backups", "backup", "copy", "--follow", "--keep", "2")

    def wait_for_follower(self) -> None:
        """Returns when it has copied all that has happened so far."""
        def is_current() -> bool:
            report = self.cluster.run("holdfast verify copy --json 2>&1", None)
            return any(int(until) > began for until in re.findall(r'"completeUntil":(\d+)', report))

        began = time.time()
        wait_until(is_current, "the backup is not current")

    def connect(self) -> contextlib.closing[Connection]:
        connection = Connection(PORT, timeout=90)
        connection.ask("AUTH", "web", self.password)
        return contextlib.closing(connection)

    @contextlib.contextmanager
    def load(self) -> Iterator[threading.Event]:
        """Phones log in, refresh and log out, until the event is set. The last requests wait in the proxy."""
        def visit() -> None:
            own: list[Phone] = []
            with self.connect() as connection, contextlib.suppress(OSError):
                while not stop.wait(0.02):
                    own.append(Phone(fields(connection.ask("SESSION", "CREATE", random.random(), "REFRESH"))))
                    self.phones.append(own[-1])
                    phone = random.choice(own)
                    phone.changed = float("inf")
                    if random.random() < 0.4:
                        own.remove(phone)
                        phone.is_live = not connection.ask("SESSION", "REVOKE", phone.pair["id"])
                    else:
                        reply = connection.ask("SESSION", "REFRESH", phone.pair["refresh-token"])
                        phone.pair = fields(reply)
                    phone.changed = time.monotonic()

        stop = threading.Event()
        threads = [threading.Thread(target=visit, daemon=True) for _ in range(3)]
        for thread in threads:
            thread.start()
        try:
            yield stop
        finally:
            stop.set()
        for thread in threads:
            thread.join()

    def check(self, until: float) -> None:
        """Checks the phones whose last change was acknowledged before that time."""
        self.phones = [phone for phone in self.phones if phone.changed < until][-300:]
        expect({phone.is_live for phone in self.phones} == {True, False}, "the load has done too little")
        with self.connect() as connection:
            for phone in self.phones:
                status = fields(connection.ask("SESSION", "VALIDATE", phone.pair["id"]))["status"]
                expect(status == ("valid" if phone.is_live else "revoked"), f"{phone} is {status}")
                if phone.is_live:
                    phone.refresh(connection)

    def fail_over(self) -> None:
        self.cluster.kill(random.choice(self.cluster.names))

    def move(self) -> None:
        self.cluster.tool("rebalance --drain n1")

    def crash_follower(self) -> None:
        self.follower.kill()
        self.follower.wait()
        self.follow()

    def change_keys(self) -> None:
        def step(line: str, following: str) -> str:
            self.cluster.tool(f"keys {line}")
            self.cluster.run("holdfast certs ca | tee proxy/ca.pem > backups/ca.pem")
            for process in self.cluster.processes.values():
                process.send_signal(signal.SIGHUP)
            return self.cluster.tool(f"keys status keys --until {following}")

        step("new keys", "rotate")
        step(re.findall(r"remove \S+ \w+", step("rotate keys", "remove"))[0], "done")
        self.cluster.run("rm keys.removed-*")


def destroy(cluster: Cluster) -> None:
    cluster.kill()
    (cluster.folder / "keys").rename(cluster.folder / "saved-keys")
    for name in cluster.names:
        shutil.rmtree(cluster.folder / name)


def restore(cluster: Cluster, name: str, flags: str = "") -> str:
    """Runs the command as on a new machine."""
    for file in cluster.config, cluster.folder / "keys":
        file.unlink(missing_ok=True)
    return cluster.run(f"{RESTORE} --node {name} {flags}", None)


def disasters(folder: pathlib.Path, is_short: bool) -> None:
    with Cluster(folder, TLS, "replicas: 3", count=4) as cluster, contextlib.ExitStack() as cleanup:
        cluster.start()
        site = Site(cluster, cleanup)
        events = [site.fail_over, site.change_keys, site.move, site.crash_follower, lambda: None]
        for number in range(2 if is_short else 20):
            with site.load() as stop:
                events[number % len(events)]()
                password = cluster.tool(f"users add u{number} --role app --quiet 2>/dev/null").strip()
                if number:
                    cluster.tool(f"users remove u{number - 1}")
                site.wait_for_follower()
                time.sleep(random.uniform(1, 2))
                stop.set()
                lost = time.monotonic()
                destroy(cluster)
                wait_until(lambda: "restored state" in restore(cluster, "n1"), "the restore refuses")
                first = cluster.config.read_text()
                for name in cluster.names[1:]:
                    output = restore(cluster, name)
                    expect("restored state" in output and cluster.config.read_text() == first, f"{name} differs: {output}")
                cluster.start()
            site.check(until=lost - 1)
            expect(ask("AUTH", f"u{number}", password) == "+OK", "the new user is lost")
            expect(f"u{number - 1} " not in cluster.tool("users list"), "a removed user is back")

        site.wait_for_follower()
        destroy(cluster)
        wait_until(lambda: "restored state" in restore(cluster, "n1", "--data trial"), "the restore refuses")
        # The cluster could run again without it.
        site.follower.kill()
        site.follower.wait()
        cluster.run("cp -r copy recent")
        wait_until(lambda: "follower had stopped" in restore(cluster, "n1", "--data trial$RANDOM"), "a dead follower is trusted")
        cluster.run("mv copy own && cp -r own copy")
        expect("--keep-sessions" in restore(cluster, "n1") and not cluster.config.exists(), "a later copy is trusted")
        cluster.run("mv copy later && mv recent copy")
        expect("restored state" in restore(cluster, "n1", "--data recent"), "a copy from the running follower is refused")
        expect("restored state" in restore(cluster, "n1", "--end-all"), "--end-all is refused")
