"""A follower starts with the files that it had some seconds ago, and gets the rest again."""


def run(cluster):
    while cluster.goes_on():
        cluster.disks.restore_old_copy(cluster.follower(), cluster.chance.uniform(1, 5))
        cluster.sleep(1, 3)
