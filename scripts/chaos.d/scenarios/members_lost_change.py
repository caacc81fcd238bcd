"""The leader is cut off while it adds a node, and only that node receives the change: it has to be made again."""

SPARE = 1
# So long does a leader that is cut off take commands.
SETTINGS = "timing: {election: 3s}"


def run(cluster):
    cluster.network.require()
    leader = cluster.leader()
    cluster.network.cut([leader], cluster.others(leader))
    with cluster.membership.adding(cluster.spares[0]):
        cluster.sleep(5)
        cluster.network.heal("partition")
