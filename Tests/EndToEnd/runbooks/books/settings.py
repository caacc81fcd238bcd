"""The runbooks of 'holdfast apply' and 'holdfast doctor'."""
import json
import shutil

from books.access import become_operator
from machines import Cluster
from pages import ROOT, runbook
from shell import expect, wait


@runbook("apply")
def example(cluster: Cluster, dry_run: str, apply: str, export: str) -> None:
    def changes(line: str) -> bool:
        return bool(json.loads(cluster.run(line, "--json"))["changed"])

    cluster.begin()
    become_operator(cluster)
    shutil.copy(ROOT / "docs/examples/settings.yaml", cluster.folder / "FILE")
    for user in ("admin", "blog-web"):
        cluster.run(f"openssl rand -hex 32 > {user}.password")
        (cluster.folder / f"{user}.password").chmod(0o600)
    expect([changes(line) for line in (dry_run, apply, apply)] == [True, True, False], "only the first real run changes anything")
    cluster.run(export)
    expect("blog-web" in (cluster.folder / "FILE").read_text() and not changes(apply), "the printed file matches the cluster")


@runbook("doctor")
def mend(cluster: Cluster, doctor: str, waive: str) -> None:
    def commands() -> dict[str, str]:
        output = cluster.shell.attempt(f"{cluster.shell.use(doctor)} --json").stdout
        expect("secret" not in output, "no key is named")
        return {each["check"]: each["command"] for each in json.loads(output)["findings"]}

    def finds(checks: str) -> None:
        wait(lambda: set(commands()) == {"tls", "zones", *checks.split()}, f"the findings are: tls zones {checks}")

    cluster.begin("transport: {peers: tls, clients: both}")
    cluster.client.ask_all(cluster.host, [("SET", "sess:secret", "1"), ("SELECT", 2), ("IMPORT.BEGIN",)])
    cluster.run("holdfast session-keys add wrong:")
    finds("users backup sessions rules import")
    for check in ("sessions", "import"):
        cluster.run(commands()[check])
    cluster.run("holdfast session-keys remove wrong:")
    cluster.background(commands()["backup"], cluster.folder / "follower.log")
    become_operator(cluster)
    cluster.configure("limits: {max-memory: 256MiB}")
    cluster.run(f"kill -HUP {cluster.nodes[0].process.pid}")
    finds("settings")
    cluster.reload()
    finds("")
    cluster.run(waive)
    cluster.stop(cluster.nodes[0])
    wait(lambda: set(commands()) - {"backup"} == {"tls", "zones", "nodes"}, "all checks work without the first node")
    cluster.start(cluster.nodes[0])
