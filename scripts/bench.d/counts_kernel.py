"""Counts the system calls, sleeps, TCP segments between nodes, syncs and bytes of a request, by the kernel's counters.

The figures are medians of rounds without a heartbeat. Sleeps, epoll and futex still vary a little with the scheduler.
"""
import argparse
import contextlib
import ctypes
import os
import pathlib
import signal
import socket
import statistics
import struct
from collections import Counter
from collections.abc import Callable
from functools import partial

from counts_load import VALUE, Case, Client, Cluster, Rows, connect, hold, load, settle, tasks, text_of
from harness import Failed

PIDFD_GETFD = 438
CALLS = {
    "read": "read recvfrom recvmsg readv", "write": "write writev sendto sendmsg", "epoll": "epoll_wait epoll_pwait",
    "futex": "futex", "pwrite": "pwrite64", "sync": "fsync fdatasync",
}
TABLES = {
    "Kernel (acks: bare TCP segments; bios: disk requests; written: bytes to files)":
        ["calls", "at n1", "at n2", "at n3", *CALLS, "sleeps", "messages", "acks", "bytes", "bios", "written"],
}


def number_after(label: str, text: str) -> int:
    return int(text.partition(label)[2].split()[0])


class Counters:
    """Counts tracepoints in all threads of some processes."""

    def __init__(self, pids: list[int]) -> None:
        events = [("calls", "raw_syscalls/sys_enter"), ("bios", "block/block_bio_queue")]
        events += [(kind, f"syscalls/sys_enter_{name}") for kind, names in CALLS.items() for name in names.split()]
        self.pids = pids
        self.files: list[tuple[int, str, int]] = []
        self.links: list[socket.socket] = []
        self.tasks = [tasks(pid) for pid in pids]
        self.call = call = ctypes.CDLL(None, use_errno=True).syscall
        number = {"x86_64": 298, "aarch64": 241}[os.uname().machine]
        for kind, event in events:
            path = pathlib.Path(f"/sys/kernel/tracing/events/{event}/id")
            if not path.exists():
                continue
            attributes = struct.pack("IIQ", 2, 128, int(path.read_text())).ljust(128, b"\0")
            for node, threads in enumerate(self.tasks):
                for task in threads:
                    file = call(number, ctypes.create_string_buffer(attributes), int(task.name), -1, -1, 0)
                    if file >= 0:
                        self.files.append((node, kind, file))
        if not self.files:
            raise Failed("this kernel has no tracepoints for system calls")

    def read(self) -> Counter[tuple[int, str]]:
        """Returns the counts by node and kind. Those of the links count for node 0."""
        counts: Counter[tuple[int, str]] = Counter()
        for node, kind, file in self.files:
            counts[node, kind] += struct.unpack("Q", os.read(file, 8))[0]
        for node, threads in enumerate(self.tasks):
            for task in threads:
                status = text_of(task / "status")
                counts[node, "sleeps"] += number_after("\nvoluntary_ctxt_switches:", status)
                if status.startswith("Name:\tTP-"):
                    counts[node, "written"] += number_after("wchar:", text_of(task / "io"))
        for link in self.links:
            segments, messages, sent = struct.unpack_from("136xI16xI40xQ", link.getsockopt(6, socket.TCP_INFO, 232))
            counts.update({(0, "messages"): messages, (0, "acks"): segments - messages, (0, "bytes"): sent})
        return counts

    def find_links(self) -> None:
        """Borrows the nodes' sockets whose other end is a node too."""
        ends = {}
        for pid in self.pids:
            process = os.pidfd_open(pid)
            for name in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    if os.readlink(f"/proc/{pid}/fd/{name}").startswith("socket:"):
                        link = socket.socket(fileno=self.call(PIDFD_GETFD, process, int(name), 0))
                        ends[link.getsockname(), link.getpeername()] = link
            os.close(process)
        self.links = [link for (own, other), link in ends.items() if (other, own) in ends]

    def median(self, action: Callable[[], None], rounds: int) -> Counter[str]:
        """Returns the median counts of `action`, by kind and the calls by node. Leaves out runs that met a heartbeat."""
        samples, before = [], self.read()
        for _ in range(rounds):
            action()
            after, sample = self.read(), Counter[str]()
            for node, kind in after:
                sample[kind] += after[node, kind] - before[node, kind]
                if kind == "calls":
                    sample[f"at n{node + 1}"] = after[node, kind] - before[node, kind]
            samples.append(sample)
            before = after
        fewest = min(sample["messages"] for sample in samples)
        samples = [sample for sample in samples if sample["messages"] == fewest]
        return Counter({kind: statistics.median_low(each[kind] for each in samples) for kind in samples[0]})

    def close(self) -> None:
        for *_, file in self.files:
            os.close(file)


def measure(cases: list[Case], options: argparse.Namespace) -> Rows:
    rows = {}
    with Cluster(options, [str(options.binaries / "holdfastd")]) as cluster:
        cluster.fill()
        # Until its first checkpoint the write-ahead log grows, and each sync also writes metadata.
        with contextlib.closing(Client(7201)) as client:
            for _ in range(12):
                client.ask("SET", "large", VALUE * 3500)
        counters = Counters(cluster.processes)

        def hold_only(node: int) -> None:
            hold(cluster.processes[node])
            os.kill(cluster.processes[node], signal.SIGCONT)
            settle(cluster)

        for case in cases:
            name, _, count, depth, node = case
            clients = connect(cluster, case)
            counters.find_links()
            counts = counters.median(partial(load, cluster, case, clients, 1), 21)
            if count > 1:
                counts.subtract(counters.median(partial(hold_only, node), 11))
                counts["sleeps"] += 1  # The loop's last sleep belongs to the batch.
            rows[name] = {kind: value / (count * depth) for kind, value in counts.items()}
            for client in clients:
                client.close()
        counters.close()
    return rows
