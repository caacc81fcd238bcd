"""Every node loses a fifth of what it gets."""


def run(cluster):
    cluster.network.require()
    for node in cluster.members:
        cluster.network.drop(None, node, percent=20)
    cluster.sleep(cluster.seconds)
    cluster.network.heal("loss")
