"""Configures Holdfast and Redis on the three hosts of a cluster of scripts/chaos.d."""
import contextlib
import os
import subprocess
from pathlib import Path
from typing import Any

from cluster import Cluster, settings  # type: ignore[import]
from common import STANDALONE_PORT, run  # type: ignore[import]
from harness import is_listening
from node import Node  # type: ignore[import]
from resp import Connection, fields

SENTINEL_PORT, PROXY_PORT = 7501, 6379
# As in cluster-configs/three-node.yaml, but without TLS, like Redis.
HOLDFAST = "groups: 12\ndatabase-0: together\nreactors: 1\n"
# A lag of 1 is the strictest: 0 turns the check off. By default a full sync would wait five seconds.
REDIS = f"""port {STANDALONE_PORT}
protected-mode no
save ""
appendonly yes
appendfsync always
min-replicas-to-write 1
min-replicas-max-lag 1
repl-diskless-sync-delay 0
"""
# 500 ms is Holdfast's default election timeout. After a split vote, Sentinel waits for twice the failover timeout.
SENTINEL = f"""port {SENTINEL_PORT}
sentinel monitor mymaster {{master}} {STANDALONE_PORT} 2
sentinel down-after-milliseconds mymaster 500
sentinel failover-timeout mymaster 2000
"""
# With this seed DiskFaults discards every unsynced write.
LOSE_ALL = 6


def master_named_by(node: Node) -> dict[str, str]:
    """Returns what the node's Sentinel port reports about the master; nothing if it does not answer."""
    try:
        with contextlib.closing(Connection(SENTINEL_PORT, node.host, 1)) as connection:
            return fields(connection.ask("SENTINEL", "MASTER", "mymaster"))
    except OSError:
        return {}


class Store(Cluster):
    def __init__(self, folder: Path, fault: str) -> None:
        programs = Path(os.environ["HOLDFAST_BIN"])
        super().__init__(folder, programs, count=3, seed=0, seconds=0, settings=settings(HOLDFAST, ""), spare=0)
        self.can_lose_power, self.has_slow_disk = fault == "power", fault == "disk"
        self.sentinels: dict[str, subprocess.Popen[bytes]] = {}

    def environment(self, node: Node) -> dict[str, str]:
        if self.has_slow_disk and node is self.nodes[0]:
            return {
                "LD_PRELOAD": str(self.folder.parent / "power.so"), "DISK_FAULT_DIRECTORY": str(node.data),
                "DISK_FAULT_ARMED": str(self.folder / "slow"), "DISK_FAULT_KIND": "hang", "DISK_FAULT_AT": "1",
                "DISK_FAULT_CALL": "fdatasync", "DISK_FAULT_FOREVER": "1", "DISK_FAULT_MILLISECONDS": "250",
                "DISK_FAULT_REPORT": str(self.folder / "struck"),
            }
        if not self.can_lose_power:
            return {}
        return {
            "LD_PRELOAD": str(self.folder.parent / "power.so"), "DISK_FAULT_DIRECTORY": str(node.data),
            "DISK_FAULT_ARMED": str(self.folder / "cut"), "DISK_FAULT_KIND": "cut", "DISK_FAULT_AT": "1",
            "DISK_FAULT_SEED": str(LOSE_ALL),
        }

    def begin(self) -> None:
        self.network.create()
        for node in self.nodes:
            self.start(node)
        self.wait(self.is_ready, "the cluster is not ready")

    def master(self, asked: list[Node]) -> Node | None:
        """Returns the one of these nodes that all of them name as the master."""
        hosts = {master_named_by(node).get("ip") for node in asked}
        return next((node for node in asked if hosts == {node.host}), None)


class Holdfast(Store):
    """The application uses the proxy. The Sentinel ports only tell the trial which node to strike."""

    def begin(self) -> None:
        self.config.write_text(self.config.read_text().replace("peer-port:", f"sentinel-port: {SENTINEL_PORT}, peer-port:"))
        run(self.programs / "holdfast", "keys", "new", self.folder / "keys")
        super().begin()
        with open(self.folder / "proxy.log", "w") as log:
            command = [self.programs / "holdfast", "proxy", "--insecure", "--config", self.config]
            subprocess.Popen(command, stdout=log, stderr=log)
        self.wait(lambda: is_listening(PROXY_PORT), "the proxy does not start")

    def start(self, node: Node) -> None:
        self.processes.start(node, **self.environment(node))

    def is_ready(self) -> bool:
        """Also waits for the preferred leader, so that its return counts toward the pause."""
        return super().is_ready() and self.master(self.nodes) is self.nodes[0]


class Redis(Store):
    def begin(self) -> None:
        first = self.nodes[0]
        for node in self.nodes:
            # Created here, so that the power cut cannot undo a directory that would be months old in production.
            (node.data / "appendonlydir").mkdir(parents=True)
            role = "" if node is first else f"replicaof {first.host} {STANDALONE_PORT}\n"
            node.data.with_suffix(".redis").write_text(f"{REDIS}dir {node.data}\n{role}")
            # Sentinel would need up to ten seconds to discover them.
            known = [f"sentinel known-replica mymaster {other.host} {STANDALONE_PORT}\n" for other in self.others(first)]
            node.data.with_suffix(".sentinel").write_text(SENTINEL.format(master=first.host) + "".join(known))
        super().begin()

    def start(self, node: Node) -> None:
        def server(*arguments: Any, **environment: str) -> subprocess.Popen[bytes]:
            command = ["nsenter", f"--net=/run/netns/{node.name}", "redis-server", *arguments]
            with open(node.log, "ab") as log:
                return subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | environment)

        node.may_end_with = set()
        node.process = server(node.data.with_suffix(".redis"), **self.environment(node))
        if node.name not in self.sentinels:
            self.sentinels[node.name] = server(node.data.with_suffix(".sentinel"), "--sentinel")

    def is_ready(self) -> bool:
        """Whether the Sentinels know each other and agree, and both replicas follow the master and write their logs."""
        master = self.master(self.nodes)
        if not master or any(master_named_by(node).get("num-other-sentinels") != "2" for node in self.nodes):
            return False
        wanted = {f"master_host:{master.host}", "master_link_status:up", "aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"}
        try:
            return all(wanted <= set(node.ask("INFO").split()) for node in self.others(master))
        except OSError:
            return False
