"""The nodes are restarted one by one, as for a new release."""


def run(cluster):
    while cluster.goes_on():
        for node in cluster.members:
            with cluster.service.beside(node, pause=2):
                cluster.processes.stop(node)
                cluster.processes.start(node)
                cluster.wait_until_ready()
