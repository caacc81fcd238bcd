"""For a moment, the leader's replies do not reach another node, whose repeated writes must take effect once."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        leader = cluster.leader()
        cluster.network.drop(leader, cluster.chance.choice(cluster.others(leader)))
        cluster.sleep(0.7, 2)
        cluster.network.heal("lost replies")
        cluster.sleep(0, 1)
