"""Groups move back and forth, and at each stage of a move a node or the rebalance itself is killed."""
import contextlib
import time

import placement
from cluster import Cluster
from node import Node

NODES = 6
SETTINGS = placement.SETTINGS
STAGES = ("learner", "joint", "excluded")


def at_stage(cluster: Cluster, stage: str) -> list[Node]:
    """Returns the leader of a group at this stage of a move, with the node that comes or goes."""
    known = {node: node.groups() for node in cluster.members}
    for leader, groups in known.items():
        for number, group in enumerate(groups):
            if number == 0 or group["role"] != "leader":
                continue
            members, sets = group["members"].split("/"), [each.split("/") for each in group["voters"].split("+")]
            for node, own in known.items():
                votes = [str(node.number) in voters for voters in sets]
                is_member = str(node.number) in members
                stages = {
                    "learner": is_member and not any(votes),
                    # The joint phase is too short for a report, so this aims at the moment before it.
                    "joint": is_member and not all(votes) and bool(own) and own[number]["last"] != "0",
                    "excluded": not is_member and bool(own) and own[number]["last"] != "0",
                }
                if stages[stage]:
                    return [leader, node]
    return []


def run(cluster: Cluster) -> None:
    done = 0
    while cluster.goes_on() or done < 2 * len(STAGES):
        draining = cluster.members[3:] if done % 2 else cluster.members[:3]
        stage = STAGES[done % len(STAGES)]
        with contextlib.ExitStack() as stack:
            # Sometimes two at once.
            tools = [stack.enter_context(cluster.placement.rebalancing(*draining)) for _ in range(1 + done % 2)]
            end = time.monotonic() + 20
            while not (nodes := at_stage(cluster, stage)) and time.monotonic() < end:
                if all(tool.poll() is not None for tool in tools):
                    break
            if nodes:
                victim = nodes[done // len(STAGES) % 2]
                cluster.processes.crash(victim)
                cluster.sleep(0, 1)
                cluster.processes.start(victim)
            cluster.note(f"crash at {stage}", bool(nodes))
        cluster.placement.rebalance(*draining)
        cluster.placement.wait_until_drained(*draining)
        done += 1
