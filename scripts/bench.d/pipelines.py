"""How long one client waits for its replies at a standalone port, alone and beside 200 clients with pipelines of 500 SETs."""
import subprocess
import time

from harness import Failed
from servers import Cluster, redis_benchmark, running


def waits(port, test):
    """The median and the 99th percentile, in milliseconds."""
    found = redis_benchmark("-p", port, "-c", 1, "-n", 1_000, "-d", 256, "-r", 100_000, "-t", test)
    return [found["p50"], found["p99"]]


def measure(options):
    cluster = Cluster(options.binaries, options.work, "cluster", options.configuration)
    with running(cluster):
        cluster.start().wait_until_leaders_stay()
        port = cluster.standalone_port
        report = {test: waits(port, test) for test in ("set", "get")}
        command = ["redis-benchmark", "-p", str(port), "-c", "200", "-P", "500", "-n", "1000000000"]
        command += ["-d", "256", "-r", "100000", "-t", "set", "-q"]
        others = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        try:
            time.sleep(1)
            report |= {f"busy-{test}": waits(port, test) for test in ("set", "get")}
            if others.poll() is not None:
                raise Failed(f"the pipelines have ended too early: {others.communicate()[1].strip()}")
        finally:
            others.kill()
            others.wait()
    texts = {"set": "SET, alone", "get": "GET, alone"}
    texts |= {"busy-set": "SET, beside pipelines", "busy-get": "GET, beside pipelines"}
    return report, [
        f"{'ms until the reply':<24}{'median':>10}{'of 99 %':>10}",
        *(f"{texts[name]:<24}{median:>10}{late:>10}" for name, (median, late) in report.items()),
    ]
