"""The leader and one other node are cut off from each other; all others see both."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        leader = cluster.leader()
        other = cluster.chance.choice(cluster.others(leader))
        with cluster.service.beside(leader, other, pause=3):
            cluster.network.cut([leader], [other])
            cluster.sleep(2, 6)
        cluster.network.heal("partial partition")
        cluster.sleep(1, 2)
