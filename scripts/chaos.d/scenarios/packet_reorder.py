"""Every node gets some packets before earlier ones."""


def run(cluster):
    cluster.network.require()
    cluster.traffic.reorder_packets()
    cluster.sleep(cluster.seconds)
    cluster.traffic.restore_order()
