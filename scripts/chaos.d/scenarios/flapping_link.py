"""The network link of one node goes down and comes up, several times a second."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        node = cluster.any()
        with cluster.service.beside(node, pause=4):
            for _ in range(5):
                cluster.network.unplug(node)
                cluster.sleep(0.1, 0.8)
                cluster.network.plug_in(node)
                cluster.sleep(0.1, 0.8)
