"""The link between two nodes is cut: a third one must lead, and both ends must serve."""
import sickness
from cluster import Cluster
from common import Unfit
from common import run as run_program
from node import Node

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    def harm(sick: Node, seconds: float) -> None:
        cluster.network.cut([sick], [cluster.members[1]])
        cluster.sleep(seconds)
        for node, is_needed in ((sick, False), (cluster.members[2], True)) if len(cluster.members) == 3 else ():
            answer = run_program(cluster.programs / "holdfast", "can-stop", node.name, "--config", cluster.config, check=False)
            if answer.returncode != is_needed:
                raise Unfit(f"can-stop is wrong about {node.name}: {answer.stdout}{answer.stderr}")
        cluster.network.heal("cut link")

    sickness.endure(cluster, harm, "bad link to n2")
