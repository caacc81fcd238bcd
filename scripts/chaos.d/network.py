"""Connects the nodes, and drops their packets.

Each node has a network namespace with its own address on one bridge. A rule drops packets as they arrive at a node, so
a cut can have one direction.
"""
import re

from common import HAS_NETWORK, PEER_PORT, Part, Skipped, run


class Network(Part):
    def create(self):
        if HAS_NETWORK:
            run("ip", "link", "add", "bridge", "type", "bridge")
            run("ip", "address", "add", "10.77.0.254/24", "dev", "bridge")
            run("ip", "link", "set", "bridge", "up")
            for node in self.cluster.nodes:
                self.connect(node)

    def remove(self):
        if HAS_NETWORK:
            for node in self.cluster.nodes:
                # A namespace ends later than its name, and its link with it.
                run("ip", "link", "delete", f"to-{node.name}", check=False)
                run("ip", "netns", "delete", node.name, check=False)
            run("ip", "link", "delete", "bridge", check=False)

    def connect(self, node):
        space, port = node.name, f"to-{node.name}"
        run("ip", "netns", "add", space)
        run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "link", "set", port, "master", "bridge", "up")
        run("ip", "-n", space, "address", "add", f"{node.host}/24", "dev", "eth0")
        run("ip", "-n", space, "link", "set", "lo", "up")
        run("ip", "-n", space, "link", "set", "eth0", "up")
        rules = "add table ip chaos; add chain ip chaos in { type filter hook input priority 0; }"
        run("ip", "netns", "exec", space, "nft", rules)

    def require(self):
        if not HAS_NETWORK:
            raise Skipped("this machine allows no network namespaces")

    def drop(self, source, target, percent=100):
        """Drops packets from the node `source` to `target`; from all senders if `source` is None."""
        whose = f"ip saddr {source.host}" if source else "meta iif != lo"
        some = "" if percent == 100 else f"numgen random mod 100 < {percent}"
        self.nft(target, f"add rule ip chaos in {whose} {some} counter drop")

    def reject(self, source, target, ports=()):
        """Resets the connections that `source` opens to the peer port of `target`; only those from `ports`, if given."""
        which = f"tcp sport {{ {', '.join(ports)} }}" if ports else ""
        match = f"ip saddr {source.host} tcp dport {PEER_PORT} {which}"
        self.nft(target, f"add rule ip chaos in {match} counter reject with tcp reset")

    def reset(self, source, target):
        """Resets the open links from `source` to `target` at their next packet. New ones are accepted."""
        command = ["ss", "-Htn", "state", "established", "dst", f"{target.host}:{PEER_PORT}"]
        sockets = run("ip", "netns", "exec", source.name, *command).stdout
        if ports := re.findall(rf"{re.escape(source.host)}:(\d+)", sockets):
            self.reject(source, target, ports)

    def nft(self, node, rule):
        return run("ip", "netns", "exec", node.name, "nft", rule).stdout

    def cut(self, some, others):
        """Drops all packets between two sets of nodes, in both directions."""
        for one in some:
            for other in others:
                self.drop(one, other)
                self.drop(other, one)

    def heal(self, what):
        """Removes all cuts and records them as the fault `what`. Dropped packets show the effect."""
        dropped = 0
        for node in self.cluster.nodes:
            dropped += sum(map(int, re.findall(r"counter packets (\d+)", self.nft(node, "list chain ip chaos in"))))
            self.nft(node, "flush chain ip chaos in")
        self.cluster.note(f"{what}: {dropped} packets dropped", dropped > 0)

    def unplug(self, node):
        cluster = self.cluster
        run("ip", "-n", node.name, "link", "set", "eth0", "down")
        cluster.note(f"link down: {node.name}", "NO-CARRIER" in run("ip", "link", "show", f"to-{node.name}").stdout)

    def plug_in(self, node):
        run("ip", "-n", node.name, "link", "set", "eth0", "up")
