"""One write to the leader's disk hangs for eight seconds: another node must take over the leadership."""


def run(cluster):
    def wait_for_another(seconds):
        cluster.wait(lambda: cluster.find_leader() not in (None, leader), f"{leader.name} still leads", seconds - 3)
        cluster.sleep(seconds / 2)

    while cluster.goes_on():
        leader = cluster.leader()
        with cluster.service.beside(leader, pause=3):
            cluster.disks.spoil([leader], "hang", 10, meanwhile=wait_for_another, DISK_FAULT_MILLISECONDS=8000)
