"""A private network of hosts, each in its own network namespace."""
import ctypes
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from common import expect, run

CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


@dataclass
class Host:
    address: str
    namespace: Path


@contextmanager
def network(count: int) -> Iterator[list[Host]]:
    """Moves this thread, and the threads and processes that it starts, to a network with only these hosts."""
    outside = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    expect(libc.unshare(CLONE_NEWNET) == 0, f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    # The names of the namespaces stay in this mount.
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns")
    try:
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "switch", "up", "type", "bridge")
        run("ip", "address", "add", "10.0.0.254/24", "dev", "switch")
        yield [add_host(number) for number in range(1, count + 1)]
    finally:
        run("umount", "--lazy", "/run/netns")
        expect(libc.setns(outside, CLONE_NEWNET) == 0, "cannot return to this machine's network")
        os.close(outside)


def add_host(number: int) -> Host:
    name, address = f"host{number}", f"10.0.0.{number}"
    run("ip", "netns", "add", name)
    run("ip", "link", "add", name, "up", "master", "switch", "type", "veth", "peer", "name", "eth0", "netns", name)
    run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
    for device in "lo", "eth0":
        run("ip", "-n", name, "link", "set", device, "up")
    return Host(address, Path("/run/netns", name))
