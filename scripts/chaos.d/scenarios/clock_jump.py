"""The clock of one node is an hour off, and jumps when it is set right."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        with cluster.service.beside(node, pause=3):
            cluster.clocks.shift(node, cluster.chance.choice([-3600, 3600]), 10)
