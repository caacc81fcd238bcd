"""The leader cannot open files or take connections any more, until its limit is raised."""


def run(cluster):
    while cluster.goes_on():
        cluster.limits.files(cluster.leader(), 5)
        cluster.sleep(1, 3)
