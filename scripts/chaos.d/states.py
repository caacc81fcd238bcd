"""Compares the logs and states of all members at the end of a run."""
import tempfile

from common import Part, Unfit, run


class States(Part):
    def are_logs_equal(self):
        """Whether all members of each group have the same log to its end and have applied it, and no other node has any."""
        known = [node.groups() for node in self.cluster.members]
        for group in zip(*known):
            held = [each for each in group if each["role"] != "absent"]
            ends = {each.get(field) for each in held for field in ("last", "applied")}
            has_leftovers = any(each["last"] != "0" for each in group if each["role"] == "absent")
            if len(ends) != 1 or has_leftovers or len(held) != len(held[0]["members"].split("/")):
                return False
        return all(known)

    def compare(self):
        """Raises if nodes that have the same log have different states. An entry may be on its way to some of them when
        they end, as when a session expires: then they are compared again."""
        for _ in range(5):
            states = self.read_digests()
            if len(set(states.values())) == 1:
                return
            for node in self.cluster.members:
                self.cluster.processes.start(node)
        raise Unfit(f"the nodes have different states: {states}")

    def read_digests(self):
        """Ends all nodes at the same entry, and returns the digests of their states: `holdfast backup --from` applies a
        node's log, `holdfast restore` prints the digest."""
        cluster = self.cluster
        cluster.wait(self.are_logs_equal, "the nodes do not have the same log")
        for node in cluster.members:
            node.process.kill()
        for node in cluster.members:
            node.process.wait()
        tool = cluster.programs / "holdfast"
        is_placed = "replicas" in cluster.settings
        restored = cluster.members if is_placed else cluster.members[:1]
        config = cluster.write_config(restored, "restore.yaml", "7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a0dd")
        states = {}
        for node in cluster.members:
            # Of equal logs the first counts, so the others only fill in the groups that the node does not hold.
            sources = [word for each in [node, *cluster.others(node) * is_placed] for word in ("--from", each.data)]
            with tempfile.TemporaryDirectory(dir=cluster.folder) as folder:
                run(tool, "backup", f"{folder}/backup", "--config", cluster.config, *sources)
                words = ["--config", config, "--node", cluster.members[0].name, "--data", f"{folder}/data", "--json"]
                words.append("--keep-sessions")
                states[node.name] = run(tool, "restore", f"{folder}/backup", *words).stdout.strip()
        return states
