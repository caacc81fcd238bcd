"""The links of all nodes are too narrow for the load."""


def run(cluster):
    cluster.network.require()
    cluster.traffic.narrow_links("300kbit")
    cluster.sleep(cluster.seconds)
    cluster.traffic.widen_links()
