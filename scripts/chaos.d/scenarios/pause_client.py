"""An application freezes in the middle of its calls, for up to half the time: its locks and deadlines expire."""


def run(cluster):
    while cluster.goes_on():
        cluster.sleep(1, 3)
        cluster.library.pause(cluster.chance.uniform(1, min(60, cluster.seconds / 2)))
