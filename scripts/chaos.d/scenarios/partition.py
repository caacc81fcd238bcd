"""A minority, often with the leader, is cut off from the majority."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        minority = cluster.any(len(cluster.members) - cluster.majority())
        with cluster.service.beside(*minority):
            cluster.network.cut(minority, cluster.others(*minority))
            cluster.sleep(2, 6)
        cluster.network.heal("partition")
        cluster.sleep(1, 3)
