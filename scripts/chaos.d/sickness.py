"""Keeps the first node sick for a long time. From ten seconds on, only its own clients may notice that."""
import contextlib
import json
import pathlib
import re
import subprocess
import time
from collections.abc import Callable, Iterator

from cluster import Cluster
from common import STANDALONE_PORT, Unfit, run
from harness import is_listening
from node import Node
from resp import Connection
from service import TIMEOUT_SECONDS, direct, percent_slow, require_success, slow_limit

SETTINGS = "groups: 12\ndatabase-0: together\n"
HTTP_PORT, SENTINEL_PORT, PROXY_PORT = 7401, 7501, 6379
CONTROL_SECONDS, GRACE_SECONDS, RETURN_SECONDS = 6, 10, 300
HAPROXY = pathlib.Path(__file__).parents[2] / "Tests/EndToEnd/proxy/haproxy.cfg"


def prepare(cluster: Cluster) -> None:
    cluster.network.require()
    # The checked clients share this process with the timed ones.
    cluster.client_pause = 1
    ports = f"http-port: {HTTP_PORT}, sentinel-port: {SENTINEL_PORT}, peer-port:"
    cluster.config.write_text(cluster.config.read_text().replace("peer-port:", ports))


@contextlib.contextmanager
def haproxy(cluster: Cluster) -> Iterator[None]:
    """Runs haproxy, with the members as its servers."""
    def for_members(first: re.Match[str]) -> str:
        return "".join(first[0].replace("n1", node.name).replace("127.0.0.1", node.host) for node in cluster.members)

    entry = r"(?m)^(backend n{0}\n|    server n{0} ).*\n"
    file = cluster.folder / "haproxy.cfg"
    file.write_text(re.sub(entry.format(1), for_members, re.sub(entry.format("[23]"), "", HAPROXY.read_text())))
    with open(cluster.folder / "haproxy.log", "w") as log, subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", "haproxy", "-db", "-f", file], stdout=log, stderr=log,
    ) as process:
        try:
            cluster.wait(lambda: is_listening(PROXY_PORT), "haproxy does not start")
            yield
        finally:
            process.kill()


def master(cluster: Cluster) -> Connection:
    """Connects as a Sentinel client does that lists the sick node first."""
    for node in cluster.members:
        with contextlib.suppress(OSError), contextlib.closing(Connection(SENTINEL_PORT, node.host, 0.5)) as sentinel:
            host = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[0]
            return Connection(STANDALONE_PORT, host, 3)
    raise ConnectionError("no Sentinel answers")


def reasons(cluster: Cluster) -> list[str]:
    status = run(cluster.programs / "holdfast", "status", "--json", "--config", cluster.config, check=False)
    return json.loads(status.stdout)["verdict"]["reasons"]


def endure(cluster: Cluster, harm: Callable[[Node, float], None], cause: str) -> None:
    """Calls `harm` with the node and the seconds for which it must be sick. The verdict must then match `cause`."""
    sick = cluster.members[0]
    cluster.wait(lambda: cluster.find_leader() is sick and not reasons(cluster), "the cluster is not healthy")
    routes = direct(cluster.others(sick))
    routes["Sentinel"] = lambda: master(cluster)
    # haproxy gives each member one of these.
    routes |= {f"haproxy {node.number}": lambda: Connection(PROXY_PORT, timeout=TIMEOUT_SECONDS) for node in cluster.members}
    with haproxy(cluster), cluster.service.probing() as probes, cluster.service.visiting(routes) as requests:
        time.sleep(CONTROL_SECONDS)
        began, before = time.monotonic(), requests[len(requests) // 4:]
        harm(sick, GRACE_SECONDS + cluster.seconds)
    cured = time.monotonic()
    judged = [each for each in requests if each.due >= began + GRACE_SECONDS]
    limit = slow_limit(before)
    control = percent_slow(before, probes, limit)
    slow = {
        kind: percent_slow([each for each in judged if each.route.startswith(kind)], probes, limit)
        for kind in ("n", "haproxy", "Sentinel")
    }
    figures = "slow requests: {n:.1f} % direct, {haproxy:.1f} % by haproxy, {Sentinel:.1f} % by Sentinel".format(**slow)
    figures += f", {control:.1f} % before the fault; slow is {limit * 1000:.0f} ms"
    figures += f", and the host stalled for up to {max(each.seconds for each in probes) * 1000:.0f} ms"
    cluster.note(figures)
    require_success(judged)
    if max(slow.values()) > 1 + control:
        raise Unfit(figures)
    if cause:
        cluster.wait(lambda: re.search(f"{sick.name}: .*({cause})", "\n".join(reasons(cluster))), "no cause is named", 5)
    cluster.wait(lambda: cluster.find_leader() is sick, f"{sick.name} does not lead again", RETURN_SECONDS)
    cluster.note(f"return: {time.monotonic() - cured:.0f} s after the cure")


def slow_disks(cluster: Cluster, nodes: list[Node], milliseconds: int) -> Callable[[], contextlib.AbstractContextManager[None]]:
    """Restarts the nodes. Their syncs are slow within the returned context."""
    armed, report = cluster.folder / "slow", cluster.folder / "struck"
    for node in nodes:
        cluster.processes.restart(
            node, DISK_FAULT_DIRECTORY=node.data, DISK_FAULT_CALL="fdatasync", DISK_FAULT_KIND="hang", DISK_FAULT_AT=1,
            DISK_FAULT_FOREVER=1, DISK_FAULT_MILLISECONDS=milliseconds, DISK_FAULT_ARMED=armed, DISK_FAULT_REPORT=report,
        )

    @contextlib.contextmanager
    def slowed() -> Iterator[None]:
        armed.touch()
        try:
            yield
        finally:
            armed.unlink()
        cluster.note(f"slow disk: {milliseconds} ms", report.exists())

    return slowed
