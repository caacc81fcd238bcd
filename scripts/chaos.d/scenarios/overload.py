"""Far more writes come than the cluster can commit; then it must be as before."""

# Writes are refused once the oldest has waited for a quarter of that.
SETTINGS = "timing: {commit: 2s}"


def run(cluster):
    cluster.load.flood(cluster.seconds)
