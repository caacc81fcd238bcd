"""One node gets nothing from another one, which gets everything from it."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        cluster.network.drop(*cluster.any(2))
        cluster.sleep(2, 6)
        cluster.network.heal("one-way partition")
        cluster.sleep(1, 2)
