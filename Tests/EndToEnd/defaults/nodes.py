"""What a node does with nothing configured."""
import contextlib
import json
import os
import pathlib
import shutil
import time

from harness import expect, say, wait_until
from machines import ELSEWHERE, HOSTS, TLS, Cluster, ask
from resp import Connection, Refused

MEMORY = ("prlimit", f"--data={400 << 20}", "--core=0")


def access(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder) as cluster:
        for setting in "", "transport: {peers: both}", "transport: {clients: both}", "transport: {peers: plain}":
            other = folder / "other.yaml"
            other.write_text(cluster.config.read_text() + setting)
            for flag in "", "--check":
                cluster.refuses(f"holdfastd --config {other} {flag}", 78, "does not demand TLS")
        cluster.refuses("holdfastd --insecure --data n1", 64, "absolute path")
        expect(not (folder / "n1").exists(), "a refused start has created its directory")
        cluster.start("--insecure")
        expect(ask("SET", "a", 1, tls=False) == "+OK", "--insecure serves no other machine")
        cluster.kill()
        cluster.config.write_text(cluster.config.read_text() + TLS)
        cluster.refuses("holdfastd", 78, "serves other machines")
        cluster.start("--insecure")
        cluster.refuses("holdfastd --check", 78, "serves other machines")
        cluster.tool("users add web --role app")
        cluster.kill()
        cluster.start()
        cluster.tool("users remove web")
        expect(ask("GET", "a").startswith("-NOAUTH"), "a cluster stays open after --insecure")
        expect(ask("EXISTS", "a", source=HOSTS[0]) == ":1", "the node's own machine is refused")
        cluster.kill()
        cluster.edit(f", data: {folder / 'n1'}", "")
        (folder / ".holdfast").mkdir()
        (folder / "n1").rename(folder / ".holdfast/n1")
        cluster.refuses("holdfastd", 78, f"Its data is in {folder}/.holdfast/n1")


def passwords(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder) as cluster:
        cluster.start("--insecure")
        cluster.tool("users add ops --role operator --quiet > password")
        cluster.run(f"ip route replace local {HOSTS[0]} dev lo table local src {ELSEWHERE}")
        try:
            login = f"--node {HOSTS[0]}:7101 --user ops --password-file password"
            for command in "session list alice", "users list":
                cluster.refuses(f"holdfast {command} {login}", 69, "unencrypted")
                cluster.tool(f"{command} {login} --insecure")
            cluster.refuses(f"holdfast proxy --node {HOSTS[0]}:7101", 78, "unencrypted")
        finally:
            cluster.run(f"ip route replace local {HOSTS[0]} dev lo table local src {HOSTS[0]}")
        for line in "import redis://:x@127.0.0.1", "import redis://x@127.0.0.1", "export redis://a:x@127.0.0.1":
            cluster.refuses(f"holdfast {line}", 64, "list of processes")


def first_start(folder: pathlib.Path, is_short: bool) -> None:
    """Kills all nodes at moments between their start and the first reply. Half of them follow the agreement."""
    count = 5 if is_short else 100
    with Cluster(folder, TLS, count=3) as cluster:
        def begin(awaits_agreement: bool) -> None:
            for name in cluster.names:
                shutil.rmtree(folder / name, ignore_errors=True)
                cluster.spawn(name)
            deadline = time.monotonic() + 60
            while awaits_agreement and not (
                all((folder / name / "peers").exists() for name in cluster.names) and not list(folder.glob("n?/founding"))
            ):
                expect(time.monotonic() < deadline, "the nodes do not agree")
                time.sleep(0.002)

        began = time.monotonic()
        begin(True)
        seconds = time.monotonic() - began
        cluster.kill()
        for moment in range(count):
            is_late = moment % 2 == 0
            begin(is_late)
            # The sleep chooses the moment. An election takes up to a second.
            time.sleep((1.2 if is_late else seconds) * moment / count)
            cluster.kill()
            cluster.start()
            expect(ask("SESSION", "CREATE", "admin").startswith("-NOAUTH"), f"moment {moment}: the cluster is open")
            expect(ask("MSET", "a", 1, "b", 2, source=HOSTS[0]) == "+OK", f"moment {moment}: database 0 is spread")
            wait_until(lambda: json.loads(cluster.tool("upgrade status --json"))["level"] == 7, f"moment {moment}: old format")
            cluster.kill()


def fill(mebibytes: int) -> bool:
    """Returns whether all was stored."""
    with contextlib.closing(Connection(7201)) as client:
        try:
            for number in range(2 * mebibytes):
                client.ask("SET", f"session:{number}", os.urandom(1 << 19))
        except Refused as error:
            expect(str(error).startswith("OOM"), str(error))
            return False
    return True


def memory(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder, hosts=["127.0.0.1"]) as cluster:
        cluster.start(wrapper=MEMORY)
        expect(not fill(210), "the default limit is above half of the memory")
        cluster.kill()
        # A node that has filled up must start again.
        cluster.start(wrapper=MEMORY)
        cluster.kill()
        smaller = f"prlimit --data={330 << 20} holdfastd"
        for flag in "--check", "":
            cluster.refuses(f"{smaller} {flag}", 78, "would refuse all logins")


def erasure(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder, "at-rest: {encryption: off}", "snapshot: {interval: 2s}", count=3,
                 hosts=[f"127.0.0.{number}" for number in (1, 2, 3)]) as cluster:
        def copies() -> list[str]:
            return cluster.run(f"grep -rl {secret} n1 n2 n3", None).split()

        # Compression leaves it as it is: it repeats nothing, and the field goes on after it.
        secret = "qzjxkvbwpfgyhmuc"
        cluster.start()
        for subject in "alice", "bob":
            cluster.tool(f"session create {subject} --field mail={secret if subject == 'alice' else 'b'}@example.org")
        wait_until(lambda: sum("snapshots" in path for path in copies()) >= 3, "the field is in no snapshot")
        cluster.tool("session forget alice")
        wait_until(lambda: not copies(), "erased data stays on the disks")
        cluster.kill()
        cluster.start()
        expect(len(json.loads(cluster.tool("session list bob --json"))) == 1, "another session is lost")


def upgrade(folder: pathlib.Path, _: bool) -> None:
    if "HOLDFAST_RELEASED_BIN" not in os.environ:
        say("  skipped without HOLDFAST_RELEASED_BIN")
        return
    released = pathlib.Path(os.environ["HOLDFAST_RELEASED_BIN"])
    with Cluster(folder) as cluster:
        cluster.start(programs=released)
        expect(ask("SET", "a", 1, tls=False) == "+OK", "the last release has no open cluster")
        cluster.kill()
        cluster.config.write_text(cluster.config.read_text() + TLS)
        cluster.start(programs=released)
        cluster.refuses("holdfastd --check", 78, "serves other machines")
        cluster.kill()
        before = cluster.run("find n1 -type f | sort | xargs md5sum")
        for flag in "--check", "":
            cluster.refuses(f"holdfastd {flag}", 78, "serves other machines")
        expect(cluster.run("find n1 -type f | sort | xargs md5sum") == before, "a refused start has changed files")
        cluster.start(programs=released)
        cluster.tool("users add web --role app")
        cluster.run("holdfastd --check")
        cluster.kill()
        cluster.start()
        cluster.tool("users remove web")
        expect(ask("MSET", "a", 1, "b", 2, source=HOSTS[0]).startswith("-CROSSSLOT"), "database 0 is no longer spread")
    with Cluster(folder / "closed", TLS) as cluster:
        cluster.start(programs=released)
        cluster.run("holdfastd --check")
        cluster.kill()
        cluster.start()
    with Cluster(folder / "full", hosts=["127.0.0.1"]) as cluster:
        cluster.start(programs=released)
        expect(fill(400), "the last release has a limit")
        cluster.run("holdfastd --check")
        # As if the machine had been smaller all along. The node notices that within a second.
        cluster.run(f"prlimit --pid {cluster.processes['n1'].pid} --data={780 << 20}")
        wait_until(lambda: "would refuse all logins" in cluster.run("holdfastd --check", None), "--check passes")
