"""A follower starts with the files that it had some seconds ago, and gets the rest again."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.follower()
        with cluster.service.beside(node, pause=3):
            cluster.disks.restore_old_copy(node, cluster.chance.uniform(1, 5))
        cluster.sleep(1, 3)
