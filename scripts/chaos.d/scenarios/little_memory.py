"""The leader gets no more memory: it ends, and is started again."""


def run(cluster):
    while cluster.goes_on():
        cluster.limits.memory(cluster.leader(), 10)
        cluster.wait_until_ready()
        cluster.sleep(1, 3)
