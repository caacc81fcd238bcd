"""A node votes for a new leader, and its power fails at the next write: it must remember its vote."""

SETTINGS = "groups: 1"


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        old = cluster.members[0]
        new, voter = cluster.chance.sample(cluster.others(old), 2)

        def begin_election():
            cluster.network.cut([old], cluster.others(old))
            # What the old leader has sent is stored before the disk is spoiled.
            cluster.sleep(0.2)

        def exchange_leaders(seconds):
            cluster.wait(lambda: not voter.is_up, f"{voter.name} writes nothing")
            cluster.network.heal("old leader cut off")
            cluster.network.cut([new], cluster.others(new))
            cluster.processes.start(voter)
            cluster.sleep(seconds)
            cluster.network.heal("new leader cut off")

        cluster.disks.spoil([voter], "cut", 4, begin_election, exchange_leaders)
