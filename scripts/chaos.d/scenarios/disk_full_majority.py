"""The disks of a majority fill up: no write is acknowledged until they have free space again."""


def run(cluster):
    while cluster.goes_on():
        nodes = cluster.any(cluster.majority())
        for node in nodes:
            cluster.disks.limit(node)
        cluster.disks.fill(nodes)
        cluster.sleep(1, 3)
        cluster.disks.free(nodes)
        cluster.sleep(1, 3)
