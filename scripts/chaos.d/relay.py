"""Delays the packets between nodes on a kernel without netem.

Each node routes the packets for its peers to a TUN device. A thread reads them there, and after the delay writes them
to the device of their receiver. Closing a device removes its routes.
"""
import collections
import fcntl
import select
import socket
import struct
import threading
import time

from common import Skipped, run

# From linux/if_tun.h.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
# The receiver's address in an IPv4 header.
DESTINATION = slice(16, 20)


class Relay(threading.Thread):
    def __init__(self, seconds):
        super().__init__(daemon=True)
        self.seconds = seconds
        self.devices = {}
        self.stopping = threading.Event()
        self.start()

    def connect(self, nodes, far=None):
        self.devices = {socket.inet_aton(node.host): self.create_device(node) for node in nodes}
        for node in nodes:
            for peer in set(nodes) - {node} if far in (None, node) else {far}:
                run("ip", "-n", node.name, "route", "add", peer.host, "dev", "relay", "src", node.host)

    @staticmethod
    def create_device(node):
        try:
            device = open("/dev/net/tun", "r+b", buffering=0)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"relay", IFF_TUN | IFF_NO_PI))
        except OSError as error:
            raise Skipped(f"this kernel has no netem, and no TUN device can be created: {error}") from error
        run("ip", "link", "set", "relay", "netns", node.name)
        run("ip", "-n", node.name, "link", "set", "relay", "up")
        return device

    def run(self):
        waiting = collections.deque()
        while not self.stopping.is_set():
            timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else self.seconds
            for device in select.select(self.devices.values(), [], [], timeout)[0]:
                waiting.append((time.monotonic() + self.seconds, device.read(1 << 16)))
            while waiting and waiting[0][0] <= time.monotonic():
                self.deliver(waiting.popleft()[1])
        for _, packet in waiting:
            self.deliver(packet)

    def deliver(self, packet):
        # The kernel also sends IPv6 packets of its own.
        if device := self.devices.get(packet[DESTINATION]):
            device.write(packet)

    def close(self):
        self.stopping.set()
        self.join()
        for device in self.devices.values():
            device.close()
