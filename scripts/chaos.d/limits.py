"""Limits the processor time, memory and file descriptors of a node."""
import os
import resource
import signal
import time

from common import Part
from processes import is_stopped

OUT_OF_MEMORY = {-signal.SIGABRT, -signal.SIGILL, -signal.SIGTRAP, -signal.SIGSEGV, 74}


class Limits(Part):
    def cpu(self, node, share, seconds, period=0.1):
        """Lets a node run for only `share` of each period, as a container's quota does."""
        end = time.monotonic() + seconds
        stops = 0
        while time.monotonic() < end:
            node.process.send_signal(signal.SIGSTOP)
            time.sleep((1 - share) * period)
            stops += is_stopped(node.process)
            node.process.send_signal(signal.SIGCONT)
            time.sleep(share * period)
        self.cluster.note(f"little CPU: {node.name}, stopped {stops} times", stops > 0)

    def memory(self, node, seconds):
        """Denies a node more memory than it has. Starts the node again if it exits."""
        used = node.memory("VmData")
        _, hard = resource.prlimit(node.process.pid, resource.RLIMIT_DATA)
        node.may_end_with = OUT_OF_MEMORY
        resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (used, hard))
        end = time.monotonic() + seconds
        while time.monotonic() < end and node.is_up:
            time.sleep(0.1)
        has_ended = not node.is_up
        self.cluster.check(node)
        self.cluster.note(f"little memory: {node.name}, ended with {node.process.poll()}", has_ended)
        if has_ended:
            self.cluster.processes.start(node)
        else:
            resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (hard, hard))

    def files(self, node, seconds):
        """Keeps a node from opening more files and connections."""
        process = node.process.pid
        open_files = {int(name) for name in os.listdir(f"/proc/{process}/fd")}
        first_free = next(number for number in range(len(open_files) + 1) if number not in open_files)
        soft, hard = resource.prlimit(process, resource.RLIMIT_NOFILE)
        resource.prlimit(process, resource.RLIMIT_NOFILE, (first_free, hard))
        end = time.monotonic() + seconds
        refused = 0
        while time.monotonic() < end:
            try:
                node.ask("PING")
            except OSError:
                refused += 1
            time.sleep(0.2)
        resource.prlimit(process, resource.RLIMIT_NOFILE, (soft, hard))
        self.cluster.note(f"few files: {node.name}, {refused} connections without an answer", refused > 0)
