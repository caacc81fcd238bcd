"""The leader reaches all other nodes, and gets nothing from them: it must give up leading."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        leader = cluster.leader()
        with cluster.service.beside(leader, pause=4):
            for node in cluster.others(leader):
                cluster.network.drop(node, leader)
            cluster.sleep(2, 6)
        cluster.network.heal("deaf leader")
        cluster.sleep(1, 3)
