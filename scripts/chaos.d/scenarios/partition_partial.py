"""The leader and one other node are cut off from each other; all others see both."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        leader = cluster.leader()
        cluster.network.cut([leader], [cluster.chance.choice(cluster.others(leader))])
        cluster.sleep(2, 6)
        cluster.network.heal("partial partition")
        cluster.sleep(1, 2)
