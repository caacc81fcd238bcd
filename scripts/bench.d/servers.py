"""Starts and stops the measured servers, and reads their resource use."""
import atexit
import contextlib
import csv
import json
import pathlib
import re
import subprocess
import time

from harness import Failed, Nodes, is_listening

START_SECONDS = 30


class Process:
    """A server in a directory of its own."""

    def __init__(self, work, port, command):
        self.port = port
        self.name = pathlib.Path(command[0]).name
        self.folder = work / f"{self.name}-{port}"
        self.folder.mkdir()
        if is_listening(port):
            raise Failed(f"port {port} is in use")
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        # Stop this server even if a later server of its group fails to start.
        atexit.register(self.stop)

    def wait(self):
        """Returns when the server takes connections."""
        deadline = time.monotonic() + START_SECONDS
        while not is_listening(self.port):
            if self.process.poll() is not None or time.monotonic() > deadline:
                self.stop()
                end = (self.folder / "log").read_text(errors="replace").splitlines()[-2:]
                raise Failed(f"{self.name} does not start on port {self.port}: {' '.join(end)}")
            time.sleep(0.1)
        return self

    @property
    def processes(self):
        return [self.process.pid]

    def stop(self):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()


def redis(work, port, *options, program="redis-server"):
    command = [program, "--port", port, "--bind", "127.0.0.1", "--save", "", *options]
    return Process(work, port, list(map(str, command))).wait()


class Group:
    """Servers that replicate; clients use the first."""

    def __init__(self, servers):
        self.servers, self.port = servers, servers[0].port

    @property
    def processes(self):
        return [process for server in self.servers for process in server.processes]

    def stop(self):
        for server in self.servers:
            server.stop()


def replicated_redis(work, ports, *options):
    """Starts a redis-server on the first port, with asynchronous replicas on the others."""
    first, *others = ports
    master = redis(work, first, *options)
    return Group([master, *(redis(work, port, *options, "--replicaof", "127.0.0.1", first) for port in others)])


def redis_raft(work, folder, ports):
    """Three redis-servers with the module RedisRaft, which sync each write. Both programs are in `folder`."""
    program = folder / "redis-server"
    options = ["--loadmodule", folder / "redisraft.so", "--raft.log-fsync", "yes", "--raft.addr"]
    servers = [redis(work, port, *options, f"127.0.0.1:{port}", program=program) for port in ports]
    command = ["redis-cli", "-p", str(ports[0]), "RAFT.CLUSTER", "INIT"]
    subprocess.run(command, check=True, capture_output=True, timeout=START_SECONDS)
    for port in ports[1:]:
        command = ["redis-cli", "-p", str(port), "RAFT.CLUSTER", "JOIN", f"127.0.0.1:{ports[0]}"]
        subprocess.run(command, check=True, capture_output=True, timeout=START_SECONDS)
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        command = ["redis-cli", "-p", str(ports[0]), "INFO", "raft"]
        info = subprocess.run(command, check=True, capture_output=True, text=True, timeout=START_SECONDS).stdout
        if "raft_num_voting_nodes:3" in info:
            return Group(servers)
        time.sleep(0.2)
    raise Failed("RedisRaft has not three voting nodes")


def etcd(work, ports):
    """Three nodes; `ports` are their pairs of a client port and a peer port."""
    members = ",".join(f"e{peer}=http://127.0.0.1:{peer}" for _, peer in ports)
    servers = []
    for client, peer in ports:
        command = ["etcd", "--name", f"e{peer}", "--data-dir", "data", "--initial-cluster", members]
        for kind, port in (("client", client), ("peer", peer)):
            command += [f"--listen-{kind}-urls", f"http://127.0.0.1:{port}"]
        command += ["--advertise-client-urls", f"http://127.0.0.1:{client}"]
        command += ["--initial-advertise-peer-urls", f"http://127.0.0.1:{peer}", "--log-level", "error"]
        servers.append(Process(work, client, command))
    return Group(servers)


class Cluster(Nodes):
    """The measured nodes."""

    port = 7101
    standalone_port = 7201

    def __init__(self, binaries, work, name, configuration, shift=0):
        """`shift` is added to all ports."""
        self.name, self.shift = name, shift
        self.port += shift
        self.standalone_port += shift
        configuration = re.sub(r"(?<=-port: )\d+", lambda port: str(int(port[0]) + shift), configuration)
        super().__init__(work / name, configuration, binaries)

    def load(self, *options):
        """The report of `holdfast bench`."""
        return json.loads(self.tool("bench", "--json", *options))

    def leaders(self):
        """The leader of each group, and its term."""
        # Ignore the exit code, which is 1 while a group has no leader.
        groups = json.loads(self.tool("status --json", check=False))["groups"]
        return {group["group"]: (group["leader"], group.get("term")) for group in groups}

    def wait_until_leaders_stay(self):
        """Returns the leaders once they are unchanged for 5 s. After startup, groups move to their preferred leaders."""
        before, earlier = self.leaders(), None
        while before != earlier:
            time.sleep(5)
            before, earlier = self.leaders(), before
        return before

    def wait_until_balanced(self):
        """Returns once the three nodes have led equal shares of the groups for a second."""
        deadline, earlier = time.monotonic() + 4 * START_SECONDS, None
        while time.monotonic() < deadline:
            leaders = self.leaders()
            shares = [[name for name, _ in leaders.values()].count(node) for node in ("n1", "n2", "n3")]
            if leaders == earlier and sum(shares) == len(leaders) and max(shares) - min(shares) <= 1:
                return
            earlier = leaders
            time.sleep(1)
        raise Failed(f"the leaders are not balanced after {4 * START_SECONDS} s")


def proxy(cluster: Cluster, port: int, *options: str) -> Process:
    command = [cluster.binaries / "holdfast", "proxy", "--config", cluster.work / cluster.config, "--listen", port, *options]
    return Process(cluster.work, port, list(map(str, command))).wait()


class SingleNode(Cluster):
    """One node with the settings of the three, on other ports."""

    port = 6385

    def __init__(self, options, name="single"):
        settings = options.configuration.split("\nnodes:")[0]
        node = f"name: n1, id: 1, host: 127.0.0.1, cluster-port: 6384, standalone-port: {self.port}, peer-port: 6383"
        super().__init__(options.binaries, options.work, name, f"{settings}\nnodes:\n  - {{{node}}}\n")


@contextlib.contextmanager
def running(server):
    try:
        yield server
    finally:
        server.stop()


def redis_benchmark(*options):
    """Requests a second, and latencies in milliseconds, of the one test that the options name."""
    command = ["redis-benchmark", "--csv", *map(str, options)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    rows = list(csv.reader(done.stdout.splitlines()))
    # The last row has the results, after a header row. Errors of the server precede or replace these rows.
    if len(rows) < 2 or len(rows[-1]) != 8 or rows[-1][1] == "rps" or float(rows[-1][1]) <= 0:
        raise Failed(f"redis-benchmark measured nothing: {(done.stdout + done.stderr).strip()[-300:]}")
    _, rate, _, _, median, _, late, longest = rows[-1]
    return {"rate": float(rate), "p50": float(median), "p99": float(late), "longest": float(longest)}


def resident(process):
    """Resident bytes of the process with this id."""
    for line in pathlib.Path(f"/proc/{process}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) * 1024
    return 0


class Usage:
    """What a process has used so far: processor time, context switches, and calls that read or write."""

    def __init__(self, process):
        self.switches = self.calls = 0
        folder = pathlib.Path(f"/proc/{process}")
        # The clock that clock_getcpuclockid returns. The 10 ms steps of /proc are too coarse for short measurements.
        self.seconds = time.clock_gettime(~process << 3 | 2)
        for thread in (folder / "task").iterdir():
            # A thread may end meanwhile.
            with contextlib.suppress(OSError):
                text = (thread / "status").read_text()
                self.switches += sum(map(int, re.findall(r"ctxt_switches:\s+(\d+)", text)))
        # Only root may read this of another user's process.
        with contextlib.suppress(OSError):
            self.calls = sum(map(int, re.findall(r"sysc[rw]: (\d+)", (folder / "io").read_text())))

    def since(self, before, requests):
        """Returns the use per request since `before`."""
        return {
            "microseconds": round((self.seconds - before.seconds) / requests * 1e6, 2),
            "switches": round((self.switches - before.switches) / requests, 2),
            "calls": round((self.calls - before.calls) / requests, 2),
        }
