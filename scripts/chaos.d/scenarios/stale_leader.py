"""The leader freezes and is cut off; when it wakes, others have elected a new leader: it must not answer reads."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        leader = cluster.leader()
        with cluster.service.beside(leader, pause=3):
            cluster.network.cut([leader], cluster.others(leader))
            # Clients wait for their replies a little longer.
            cluster.processes.pause(leader, 3)
            cluster.sleep(2)
        cluster.network.heal("partition")
        cluster.wait_until_ready()
        cluster.sleep(1)
