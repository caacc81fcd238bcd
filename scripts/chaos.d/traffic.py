"""Throttles, delays and reorders the packets that nodes send."""
import contextlib
import re
import sys

from common import STANDALONE_PORT, Part, Skipped, run
from relay import Relay

# Prints the seconds that it takes to connect to a host and port: one round trip.
PROBE = """
import socket, sys, time
with socket.socket() as probe:
    began = time.monotonic()
    probe.connect((sys.argv[1], int(sys.argv[2])))
    print(time.monotonic() - began)
"""


class Traffic(Part):
    def narrow_links(self, rate):
        """Limits the rate at which each node sends, for example to `1mbit`."""
        for node in self.cluster.members:
            limits = ("rate", rate, "burst", "32kbit", "latency", "400ms")
            self.shape(node, "qdisc", "root", "handle", "1:", "tbf", *limits)

    def widen_links(self):
        delayed = 0
        for node in self.cluster.members:
            counts = run("tc", "-n", node.name, "-s", "qdisc", "show", "dev", "eth0").stdout
            delayed += int(re.search(r"overlimits (\d+)", counts)[1])
            run("tc", "-n", node.name, "qdisc", "delete", "dev", "eth0", "root")
        self.cluster.note(f"narrow links: {delayed} packets delayed", delayed > 0)

    @contextlib.contextmanager
    def delaying(self, milliseconds):
        """Delays each packet between members while the body runs. A measured round trip shows the effect."""
        members = self.cluster.members
        with contextlib.ExitStack() as undo:
            try:
                means = "netem"
                for node in members:
                    self.shape(node, "qdisc", "root", "netem", "delay", f"{milliseconds}ms")
                    undo.callback(run, "tc", "-n", node.name, "qdisc", "delete", "dev", "eth0", "root")
            except Skipped:
                means = "relay"
                undo.enter_context(contextlib.closing(Relay(milliseconds / 1000))).connect(members)
            trip = self.round_trip(*self.cluster.any(2))
            self.cluster.note(f"delay: {milliseconds} ms by {means}, round trip {trip} ms", trip >= 2 * milliseconds)
            yield

    @staticmethod
    def round_trip(source, target):
        """Measures a round trip between two nodes, in milliseconds."""
        done = run("ip", "netns", "exec", source.name, sys.executable, "-c", PROBE, target.host, STANDALONE_PORT)
        return round(1000 * float(done.stdout))

    def reorder_packets(self):
        """A fifth of the small packets that a node sends takes a slow lane, so that later ones overtake them."""
        cluster = self.cluster
        for node in cluster.members:
            self.shape(node, "qdisc", "root", "handle", "1:", "htb", "default", "10")
            for lane, rate in (("1:10", "10gbit"), ("1:20", "200kbit")):
                limits = ("rate", rate, "burst", "1", "quantum", "60000")
                self.shape(node, "class", "parent", "1:", "classid", lane, "htb", *limits)
            self.shape(node, "qdisc", "parent", "1:20", "pfifo", "limit", "10")
            cluster.network.nft(node, "add chain ip chaos out { type filter hook output priority 0; }")
            some = "ip length < 1000 numgen random mod 100 < 20"
            cluster.network.nft(node, f"add rule ip chaos out {some} meta priority set 1:20")

    def restore_order(self):
        early = 0
        for node in self.cluster.members:
            counts = run("ip", "netns", "exec", node.name, "grep", "^TcpExt:", "/proc/net/netstat").stdout
            names, values = (line.split() for line in counts.splitlines())
            early += int(values[names.index("TCPOFOQueue")])
            run("tc", "-n", node.name, "qdisc", "delete", "dev", "eth0", "root")
            self.cluster.network.nft(node, "delete chain ip chaos out")
        self.cluster.note(f"reordering: {early} packets arrived before earlier ones", early > 0)

    @staticmethod
    def shape(node, what, *words):
        done = run("tc", "-n", node.name, what, "add", "dev", "eth0", *words, check=False)
        if done.returncode != 0:
            raise Skipped(f"this kernel cannot shape traffic: {done.stderr.strip()}")
