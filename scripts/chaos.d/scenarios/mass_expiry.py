"""A hundred thousand sessions end at the same time, and the leader is killed in that moment."""
from crowd import Crowd


def run(cluster):
    crowd = Crowd(cluster, 100_000)
    crowd.wait_for_end()
    leader = cluster.leader()
    cluster.processes.crash(leader)
    cluster.wait(cluster.find_leader, "the first group has no leader")
    crowd.check_none_valid()
    cluster.processes.start(leader)
    cluster.wait_until_ready()
