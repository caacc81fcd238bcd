"""Clients send deep pipelines and do not read: the nodes stop running their requests, and serve the other clients."""


def run(cluster):
    while cluster.goes_on():
        cluster.load.send_without_reading(cluster.chance.uniform(2, 5))
        cluster.sleep(0, 1)
