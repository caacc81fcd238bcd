"""kill -9 of the leader, again and again."""


def run(cluster):
    while cluster.goes_on():
        leader = cluster.leader()
        with cluster.service.beside(leader):
            cluster.processes.crash(leader)
            cluster.sleep(0, 3)
        cluster.processes.start(leader)
        cluster.wait_until_ready()
        cluster.sleep(0, 2)
