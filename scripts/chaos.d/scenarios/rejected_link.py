"""A firewall rejects connections to or from the leader in one direction: it must keep leading."""
from cluster import Cluster

# Even on a slow machine, only evidence of a death starts an election.
SETTINGS = "timing: {election: 2s}"


def run(cluster: Cluster) -> None:
    cluster.network.require()
    while cluster.goes_on():
        leader, *others = cluster.members
        follower = cluster.chance.choice(others)
        # All followers can be rejected only briefly: the leader needs the responses of a majority.
        choices = [([(follower, leader)], 3.0), ([(leader, follower)], 3.0), ([(other, leader) for other in others], 0.4)]
        for links, seconds in choices:
            with cluster.keeping_leader(), cluster.service.beside(leader, follower):
                for source, target in links:
                    cluster.network.reject(source, target)
                cluster.sleep(seconds)
                cluster.network.heal("rejected link")
                cluster.sleep(1)
            # A link that fails again would rightly cost both ends their groups. A restart clears the record.
            cluster.processes.stop(follower)
            cluster.processes.start(follower)
