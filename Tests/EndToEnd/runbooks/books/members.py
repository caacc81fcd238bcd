"""The runbooks that add, remove and replace nodes, and move groups."""
import shutil
import signal

from machines import GROUPS, Cluster, Node
from pages import runbook
from shell import expect


def invite(cluster: Cluster, line: str, node: Node) -> None:
    """Does what the invitation does under systemd. scripts/package --test invitations runs the real one."""
    expect(cluster.shell.use(line).startswith("holdfast invite node --"), f"'{line}' invites a node")
    cluster.configure()
    cluster.start(node)


def join(cluster: Cluster, invitation: str, add: str, flags: str = "") -> Node:
    node = cluster.add_node()
    invite(cluster, invitation, node)
    cluster.run(add, flags, n4=node.name)
    return node


@runbook("members#Add a node")
def add_node(cluster: Cluster, invitation: str, add: str) -> None:
    cluster.begin()
    for flags, role in (("", "voter"), ("--learner", "learner")):
        node = join(cluster, invitation, add, flags)
        roles = {0: "learner"} if cluster.is_placed else dict.fromkeys(range(GROUPS), role)
        expect(cluster.roles(node.id) == roles, f"{node.name} has the roles {roles}")
    # Without the flag, the same command makes the learner a voter.
    cluster.run(add, n4=node.name)


@runbook("members#Remove a node", "members#Add a node")
def remove_node(cluster: Cluster, remove: str, invitation: str, add: str) -> None:
    cluster.begin()
    node = cluster.nodes[3] if cluster.is_placed else join(cluster, invitation, add)
    cluster.run(remove)
    cluster.retire(node)
    cluster.run(remove, n4=node.id)
    # The machine comes back with an empty directory and a new id.
    shutil.rmtree(node.data)
    cluster.nodes.append(node)
    node.id, node.is_joining = cluster.next_id(), True
    invite(cluster, invitation, node)
    cluster.run(add)


@runbook("members#Replace a node")
def new_machine(cluster: Cluster, invitation: str, replace: str) -> None:
    cluster.begin()
    old = cluster.nodes[2]
    roles = cluster.roles(old.id)
    cluster.stop(old, by=signal.SIGKILL)
    cluster.use()
    new = cluster.add_node()
    new.zone = old.zone
    invite(cluster, invitation, new)
    cluster.run(cluster.shell.use(replace).replace("--by n3", f"--by {new.name}"))
    expect(cluster.roles(new.id) == roles, "the new node has exactly the groups of the old one")
    cluster.retire(old)


@runbook("members#Replace a node")
def same_name(cluster: Cluster, invitation: str, replace: str) -> None:
    cluster.begin()
    # The second loss meets a configuration in which a member has kept `join: true`.
    for node in (cluster.nodes[2], cluster.nodes[1]):
        roles = cluster.roles(node.id)
        cluster.stop(node, by=signal.SIGKILL)
        shutil.rmtree(node.data)
        cluster.start(node)
        expect(node.exit_code() == 65, "exit code 65 on a new disk under the old id")
        node.id, node.is_joining = cluster.next_id(), True
        invite(cluster, invitation, node)
        cluster.run(replace, n3=node.name)
        expect(cluster.roles(node.id) == roles, "the node has its groups again")
        cluster.check()


@runbook("placement", "placement#Shrink, or replace a node", "members#Add a node", "members#Remove a node")
def grow_and_drain(cluster: Cluster, dry_run: str, rebalance: str, drain: str, invitation: str, add: str, remove: str) -> None:
    cluster.begin()
    if not cluster.is_placed:
        before = cluster.groups()
        cluster.configure("replicas: 3")
        cluster.run(rebalance)
        expect(cluster.groups() == before, "nothing moves on three nodes")
    for _ in "abc":
        join(cluster, invitation, add)
    before = cluster.groups()
    cluster.run(dry_run)
    expect(cluster.groups() == before, "a dry run moves nothing")
    drained = cluster.nodes[3:6]
    # The second rebalance fills the drained nodes again. The second drain finds one of them lost.
    for lost in (0, 1):
        cluster.run(rebalance)
        votes = {list(cluster.roles(node.id).values()).count("voter") for node in cluster.nodes}
        expect(len(votes) == 1, f"all nodes have the same number of groups: {votes}")
        cluster.check()
        cluster.stop(*drained[:lost], by=signal.SIGKILL)
        cluster.use()
        cluster.run(drain)
        expect(all(cluster.roles(node.id) == {0: "learner"} for node in drained), "drained nodes are members without votes")
    for node in drained:
        cluster.run(remove, n4=node.name)
        cluster.retire(node)
