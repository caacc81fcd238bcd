"""Nodes crash while another one is added, and while it is removed."""

SPARE = 3


def run(cluster):
    for new in cluster.spares:
        for change in (cluster.membership.adding, cluster.membership.removing):
            with change(new):
                cluster.sleep(0, 1)
                node = cluster.any()
                cluster.processes.crash(node)
                cluster.sleep(0, 2)
                cluster.processes.start(node)
        if not cluster.goes_on():
            break
