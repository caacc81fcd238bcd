"""Latency against load, by `holdfast bench`: requests to all groups at fixed rates, a fifth of them writes."""
from harness import say
from servers import Cluster, running

# The request rates, as fractions of the highest throughput.
SHARES = (0.05, 0.2, 0.35, 0.5, 0.65, 0.8)
LOAD = ("--writes", 20, "--seconds", 6)
CURVES = {
    "read p50": ("reads", "medianMicroseconds", "C0o-"),
    "read p99": ("reads", "p99Microseconds", "C0o--"),
    "write p50": ("writes", "medianMicroseconds", "C1s-"),
    "write p99": ("writes", "p99Microseconds", "C1s--"),
}


def point(cluster, rate):
    """Latencies in milliseconds at this rate."""
    say(f"{rate} requests a second ...")
    found = cluster.load(*LOAD, "--rate", rate)
    return {"rate": rate} | {name: found[kind][figure] / 1000 for name, (kind, figure, _) in CURVES.items()}


def plot(points, path):
    # Installed only for --plot.
    from matplotlib.figure import Figure

    figure = Figure(figsize=(7, 3.5), layout="tight")
    axes = figure.add_subplot(xlabel="requests a second, 20 % writes", ylabel="milliseconds", yscale="log")
    for name, (_, _, style) in CURVES.items():
        axes.plot([each["rate"] for each in points], [each[name] for each in points], style, label=name)
    axes.yaxis.set_major_formatter("{x:g}")
    axes.grid(which="both", alpha=0.3)
    axes.legend()
    figure.savefig(path)


def measure(options):
    with running(Cluster(options.binaries, options.work, "cluster", options.configuration)) as cluster:
        cluster.start().wait_until_leaders_stay()
        say("as fast as the cluster answers ...")
        found = cluster.load(*LOAD)
        highest = found["reads"]["perSecond"] + found["writes"]["perSecond"]
        points = [point(cluster, round(share * highest)) for share in SHARES]
    if options.plot:
        plot(points, options.plot)
    lines = [f"{'requests/s':>10}" + "".join(f"{name:>11}" for name in CURVES) + "  (milliseconds)"]
    lines += [f"{each['rate']:>10}" + "".join(f"{each[name]:>11.2f}" for name in CURVES) for each in points]
    return {"highest": highest, "points": points}, [*lines, f"highest throughput: {highest} requests/s"]
