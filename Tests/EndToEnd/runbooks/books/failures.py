"""The runbooks for damaged and full disks, full memory, and an entry at which the nodes die."""
import pathlib
import re
import resource
import shutil
import signal
import subprocess
import uuid

from machines import Cluster, Node
from pages import inline, runbook
from shell import expect, wait

# A node names a fatal entry at its third start. The others are for deaths at other entries.
STARTS_MAX = 10


def expect_only_logins_refused(cluster: Cluster) -> None:
    client, host = cluster.client, cluster.host
    wait(lambda: client.refusal(host, "SESSION", "CREATE", "bob").startswith("OOM"), "a login gets OOM")
    client.log_out(host)
    client.check(host)


@runbook("damage")
def repair(cluster: Cluster, status: str, verify: str) -> None:
    cluster.begin()
    node = cluster.nodes[1]
    cluster.stop(node)
    cluster.run(verify, DIRECTORY=node.data.name)
    for file in node.data.glob("log.db*"):
        file.write_bytes(b"x" * file.stat().st_size)
    expect(cluster.shell.attempt(cluster.shell.use(verify, DIRECTORY=node.data.name)).returncode == 65, "'verify' finds damage")
    cluster.use()
    cluster.start(node)
    cluster.wait_until_healthy()
    cluster.run(status)
    expect(damaged := list(node.data.glob("damaged-*")), "the node has kept the damaged log")
    shutil.rmtree(damaged[0])
    cluster.stop(node)
    cluster.run(verify, DIRECTORY=node.data.name)
    cluster.start(node)


@runbook("full-disk")
def free_space(cluster: Cluster, status: str) -> None:
    disk = cluster.folder / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", disk], check=True)
    cluster.cleanup.callback(subprocess.check_call, ["umount", disk])
    for node in cluster.nodes:
        node.data = disk / node.name
    cluster.begin("disk: {low: 48MiB, reserve: 4MiB, ballast: 1MiB}")
    (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - (32 << 20)))
    wait(lambda: all(cluster.info(node)["disk"] == "low" for node in cluster.nodes), "INFO has disk:low")
    expect("free some space" in cluster.shell.attempt(status).stdout, "'status' says to free some space")
    expect_only_logins_refused(cluster)
    (disk / "other").unlink()
    wait(lambda: "free some space" not in cluster.shell.attempt(status).stdout, "the nodes notice the space")


@runbook("full-memory", "full-memory#The memory of clients")
def raise_limit(cluster: Cluster, memory: str, clients: str) -> None:
    cluster.begin("limits: {max-memory: 16MiB}")
    wait(lambda: cluster.client.refusal(cluster.host, "SET", uuid.uuid4(), "x" * 1_000_000).startswith("OOM"), "a full memory")
    expect_only_logins_refused(cluster)
    cluster.configure("limits: {max-memory: 4GiB}")
    cluster.reload()
    wait(lambda: f"maxmemory:{4 << 30}" in cluster.run(memory), "INFO has the new limit")
    info = cluster.run(clients)
    expect(all(f"{name}:" in info for name in ("used_memory", "mem_clients_normal", "evicted_clients")), "the fields of INFO")


def address_space(node: Node) -> int:
    return int(pathlib.Path(f"/proc/{node.process.pid}/statm").read_text().split()[0]) * resource.getpagesize()


@runbook("fatal-entry", "fatal-entry#Skip the command")
def skip_command(cluster: Cluster, sample: str, setting: str, check: str) -> None:
    message = cluster.shell.use(sample).split("] ")[1].rstrip(". ")
    starts = dict.fromkeys(cluster.nodes, 0)

    def restart_until_logged() -> list[str]:
        for node in cluster.nodes:
            if node.process.poll() is not None:
                starts[node] += 1
                expect(starts[node] <= STARTS_MAX, f"a node logs '{message}' before {node.name} has started {STARTS_MAX} times")
                cluster.start(node)
        return re.findall(rf"skip=(\S+) .*{re.escape(message)}", "".join(node.log.read_text() for node in cluster.nodes))

    # With its default limit, a node would refuse the transaction.
    cluster.begin("timing: {election: 2s}", "limits: {max-memory: 4GiB}")
    # The nodes have enough memory for their work so far, but not for a transaction that creates 90 MiB of values.
    cluster.limits = f"--as={max(map(address_space, cluster.nodes)) + (32 << 20)}"
    cluster.restart_each()
    writes = [["SETRANGE", f"large-{n}", "1048575", "x"] for n in range(90)]
    try:
        cluster.client.ask_all(cluster.host, [["MULTI"], *writes, ["EXEC"]])
    except OSError as error:
        wait(lambda: any(node.process.poll() for node in cluster.nodes), f"a node dies after '{error}'")
    cluster.stop(*cluster.nodes, by=signal.SIGKILL)
    skip = wait(restart_until_logged, f"a node logs '{message}'")[0]
    cluster.stop(*cluster.nodes)
    cluster.configure(re.sub(r"\[.*\]", f"[{skip}]", cluster.shell.use(setting)))
    for node in cluster.nodes:
        cluster.run(check, n1=node.name)
    cluster.start_all()
    cluster.shell.repeat(inline("fatal-entry", "holdfast ready"))
    skipped = inline("fatal-entry", "skipped a command")
    expect(all(skipped in node.log.read_text() for node in cluster.nodes), f"each node logs '{skipped}'")
    expect(len({cluster.info(node)["restored"] for node in cluster.nodes}) == 1, "the same restored state on all nodes")
    expect(cluster.client.ask(cluster.host, "EXISTS", "large-0") == 0, "the command has no effect")
    del cluster.settings["skip-commands"]
    cluster.restart_each()
