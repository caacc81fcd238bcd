"""The clock of one node is an hour off, and jumps when it is set right."""


def run(cluster):
    while cluster.goes_on():
        cluster.clocks.shift(cluster.any(), cluster.chance.choice([-3600, 3600]), 10)
