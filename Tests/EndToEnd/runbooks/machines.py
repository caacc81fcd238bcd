"""The cluster of one runbook. Each machine is a loopback address with the usual ports, and a data directory."""
import contextlib
import dataclasses
import json
import pathlib
import signal
import socket
import subprocess
import uuid

from clients import CLUSTER_PORT, STANDALONE_PORT, Client
from pages import CODE
from resp import fields
from shell import WAIT_SECONDS, Shell, expect, wait

GROUPS = 12


@dataclasses.dataclass(eq=False)
class Node:
    name: str
    id: int
    host: str
    zone: str
    data: pathlib.Path
    log: pathlib.Path
    is_joining: bool
    process: subprocess.Popen[bytes] = dataclasses.field(init=False)

    def exit_code(self) -> int:
        return self.process.wait(WAIT_SECONDS)


class Cluster:
    def __init__(self, shell: Shell, count: int, released: pathlib.Path, cleanup: contextlib.ExitStack) -> None:
        self.shell, self.folder, self.cleanup, self.released = shell, shell.folder, cleanup, released
        self.run = shell.run
        # For the next start of a node.
        self.programs, self.limits = shell.programs, ""
        self.client = Client()
        self.settings = {
            "cluster-id": str(uuid.uuid4()), "groups": str(GROUPS), "reactors": "1", "database-0": "together",
            "at-rest": "{keys-file: keys}", "transport": "{peers: tls}", "snapshot": "{entries: 20, trailing: 5}",
            "disk": "{low: 16MiB, reserve: 4MiB, ballast: 1MiB}",
        } | ({"replicas": "3"} if count > 3 else {})
        self.nodes: list[Node] = []
        for _ in range(count):
            self.add_node(is_joining=False)

    @property
    def is_placed(self) -> bool:
        return "replicas" in self.settings

    @property
    def host(self) -> str:
        return self.nodes[0].host

    def next_id(self) -> int:
        return max((node.id for node in self.nodes), default=0) + 1

    def add_node(self, is_joining: bool = True) -> Node:
        number = self.next_id()
        data = self.folder / f"n{number}"
        self.nodes.append(Node(data.name, number, f"127.0.0.{number}", "cab"[number % 3], data, data.with_suffix(".log"),
                               is_joining))
        return self.nodes[-1]

    def configure(self, *settings: str) -> None:
        """Writes the configuration with the current nodes. Each of `settings` is a line that adds or replaces one."""
        self.settings.update(dict(line.split(": ", 1) for line in settings))
        lines = [f"{name}: {value}" for name, value in self.settings.items()] + ["nodes:"]
        for node in self.nodes:
            entry = {
                "name": node.name, "id": node.id, "host": node.host, "data": str(node.data), "join": node.is_joining,
                "cluster-port": CLUSTER_PORT, "standalone-port": STANDALONE_PORT, "peer-port": 7301, "http-port": 7401,
            }
            lines.append(f"  - {json.dumps(entry | ({'zone': node.zone} if self.is_placed else {}))}")
        (self.folder / "edited").write_text("\n".join(lines) + "\n")
        (self.folder / "edited").replace(self.folder / "CONFIG")

    def begin(self, *settings: str) -> None:
        """Starts a new cluster, with logins and logouts."""
        self.configure(*settings)
        self.run("holdfast keys new keys")
        self.start_all()
        self.use()

    def use(self) -> None:
        self.client.log_in(self.host)
        self.client.log_out(self.host)

    def background(self, line: str, log: pathlib.Path) -> subprocess.Popen[bytes]:
        process = self.cleanup.enter_context(self.shell.start(line, log, self.programs, self.limits))
        self.cleanup.callback(process.kill)
        return process

    def start(self, node: Node, line: str = "holdfastd --config CONFIG --node n1") -> None:
        """Starts a node with a line that calls it n1. Returns when it listens, or has ended."""
        def is_listening() -> bool:
            with socket.create_connection((node.host, CLUSTER_PORT), 1):
                return True

        node.process = self.background(self.shell.use(line, n1=node.name), node.log)
        wait(lambda: node.process.poll() is not None or is_listening(), f"{node.name} listens")

    def start_all(self) -> None:
        for node in self.nodes:
            self.start(node)
        self.wait_until_healthy()

    def stop(self, *nodes: Node, by: signal.Signals = signal.SIGTERM) -> None:
        for node in nodes:
            node.process.send_signal(by)
        for node in nodes:
            node.exit_code()

    def retire(self, node: Node) -> None:
        """Stops a node that a command has removed, and takes it out of the configuration."""
        expect(not self.roles(node.id), f"{node.name} is in no group")
        self.stop(node)
        self.nodes.remove(node)
        self.configure()

    def reload(self, line: str = "systemctl reload holdfast") -> None:
        """Does for each node what the package's unit does."""
        expect(self.shell.use(line) == "systemctl reload holdfast", f"'{line}' reloads the service")
        for node in self.nodes:
            self.run(f"holdfastd --check --node {node.name} && kill -HUP {node.process.pid}")

    def restart_each(self, *settings: str) -> None:
        """Changes settings, and restarts the nodes as upgrade.md says."""
        can_stop, restart, ready = CODE["upgrade"]
        expect(self.shell.use(restart) == "systemctl restart holdfast", f"'{restart}' restarts the service")
        self.configure(*settings)
        for node in self.nodes:
            self.shell.repeat(self.shell.use(can_stop, n1=node.name))
            self.stop(node)
            expect(node.exit_code() == 0, f"{node.name} exits with 0")
            self.start(node)
            self.shell.repeat(ready)
            self.wait_until_healthy()

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            for node in self.nodes:
                expect(node.process.poll() is None, f"{node.name} runs; it logged {node.log.read_text()[-400:]}")
            done = self.shell.attempt("holdfast ready && holdfast status --json > status.json")
            nodes = json.loads((self.folder / "status.json").read_text())["nodes"] if done.returncode == 0 else []
            return bool(nodes) and all(each["up"] and not each["behind"] and not each["repairing"] for each in nodes)

        wait(is_healthy, "all nodes answer, and none lags or repairs its log")

    def info(self, node: Node) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self.client.ask(node.host, "INFO", "all").splitlines() if ":" in line)

    def groups(self) -> list[dict[int, str]]:
        """Returns the role of each member of each group, as the leaders report them."""
        def read() -> list[dict[int, str]]:
            led = {}
            for node in self.nodes:
                with contextlib.suppress(OSError):
                    reply = self.client.ask(node.host, "HOLDFAST", "MEMBERS", "LIST", port=CLUSTER_PORT)
                    led.update({each["group"]: each["members"] for each in map(fields, reply) if each["role"] == "leader"})
            if len(led) != int(self.settings["groups"]):
                return []
            return [{each["id"]: each["role"] for each in map(fields, led[number])} for number in sorted(led)]

        return wait(read, "each group has a leader")

    def roles(self, member: int) -> dict[int, str]:
        return {number: group[member] for number, group in enumerate(self.groups()) if member in group}

    def check(self) -> None:
        """Checks what must hold after every runbook."""
        expect(self.client.ended, "the runbook had sessions")
        self.wait_until_healthy()
        zones = {node.id: node.zone if self.is_placed else node.name for node in self.nodes}
        for number, group in enumerate(self.groups()):
            voters = sorted(zones.get(member, "") for member, role in group.items() if role == "voter")
            expect(voters == sorted(set(zones.values())), f"one voter from each zone, or node, in group {number}: {group}")
            expect(len(group) == len(voters if number else zones), f"no other members in group {number}: {group}")
        self.client.log_in(self.nodes[-1].host)
        for node in self.nodes:
            self.client.check(node.host)
