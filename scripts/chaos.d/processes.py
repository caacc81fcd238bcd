"""Starts, stops, kills and pauses the processes of nodes."""
import os
import pathlib
import signal
import time

from common import HAS_NETWORK, START_SECONDS, Part, Skipped, run
from harness import spawn_node


def is_stopped(process):
    return pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "T"


def pause(process, seconds):
    """Pauses all threads of a process. Returns whether the kernel reported it as stopped."""
    process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    was_stopped = is_stopped(process)
    process.send_signal(signal.SIGCONT)
    return was_stopped


class Processes(Part):
    def start(self, node, *flags, **environment):
        """Starts a node; the rest of the arguments are flags and the environment of its process."""
        command = ["setpriv", "--pdeathsig", "KILL", node.programs / "holdfastd", "--log-level", "notice", *flags]
        # Clients connect with and without TLS. Older releases have no such flag.
        if HAS_NETWORK and "--insecure" in run(node.programs / "holdfastd", "--help").stdout:
            command.append("--insecure")
        if HAS_NETWORK:
            command = ["nsenter", f"--net=/run/netns/{node.name}", *command]
        node.may_end_with = set()
        node.process = spawn_node(
            command, self.cluster.config, node.name, node.data, node.log, start_new_session=True,
            env={**os.environ, **{name: str(value) for name, value in environment.items()}},
        )

    def crash(self, *nodes):
        """Kills the nodes at the same time, with SIGKILL."""
        for node in nodes:
            node.may_end_with = {-signal.SIGKILL}
            node.process.kill()
        for node in nodes:
            code = node.process.wait(START_SECONDS)
            self.cluster.note(f"crash: {node.name}", code == -signal.SIGKILL)

    def stop(self, node):
        """Stops a node with SIGTERM. It must exit with code 0."""
        node.process.terminate()
        code = node.process.wait(START_SECONDS)
        node.may_end_with = {0}
        self.cluster.note(f"stop: {node.name}", code == 0)
        self.cluster.check(node)

    def pause(self, node, seconds):
        """Pauses all threads of a node."""
        node.is_paused = True
        was_stopped = pause(node.process, seconds)
        node.is_paused = False
        self.cluster.note(f"pause: {node.name}, {seconds:.1f} s", was_stopped)

    def restart(self, node, **environment):
        """Restarts a node with the library of Tests/Tools/DiskFaults and these variables. Waits until the first group is back
        at its preferred leader, the first member."""
        cluster = self.cluster
        node.process.terminate()
        node.process.wait(START_SECONDS)
        self.start(node, LD_PRELOAD=self.fault_library(), **environment)
        first = cluster.members[0]
        cluster.wait(lambda: cluster.is_ready() and cluster.find_leader() is first, "the leader does not return")

    def fault_library(self):
        library = pathlib.Path(os.environ.get("HOLDFAST_DISK_FAULTS", ""))
        if not library.is_file():
            raise Skipped("there is no C compiler for the library DiskFaults")
        return library
