"""Measures the cost of TLS, and how a cluster copes when all clients reconnect at once.

Rounds alternate between the cluster of the configuration without its 'transport' section and the same
cluster with TLS between nodes and to the clients: SET and GET of 50 clients by the cluster ports. A redis-server in
memory is measured in the same rounds, since redis-benchmark encrypts too, on the same machine. At the end a node of
the encrypted cluster is killed, and 2,000 clients connect to the others at the same moment: the time until each has an
answer, and how many groups that the surviving nodes led have a new leader or term afterwards.
"""
import re
import statistics
import subprocess

from harness import Failed, say
from servers import Cluster, redis, running
from throughput import Target, load

CLIENTS = 2_000
TLS_PORT = 6396


def tls_redis(work):
    key, certificate = work / "redis.key", work / "redis.pem"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-days", "2", "-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1"]
    command += ["-keyout", str(key), "-out", str(certificate)]
    subprocess.run(command, check=True, capture_output=True)
    options = ["--tls-port", TLS_PORT, "--tls-cert-file", certificate, "--tls-key-file", key]
    options += ["--tls-ca-cert-file", certificate, "--tls-auth-clients", "no"]
    return redis(work, 6395, *options), ["-p", TLS_PORT, "--tls", "--cacert", certificate]


def measured(cluster, requests):
    """Starts the cluster, measures SET and GET, and stops it."""
    with running(cluster):
        cluster.start().wait_until_leaders_stay()
        options = ["--cluster", "-p", cluster.port]
        if cluster.name == "tls":
            authority = cluster.work / "ca.pem"
            authority.write_text(cluster.tool("certs", "ca"))
            options += ["--tls", "--cacert", authority]
        target = Target(cluster.name, "three nodes", cluster, *options)
        return {test: load(target, test, 50, 1, requests) for test in ("set", "get")}


def storm(cluster):
    with running(cluster):
        before = cluster.start().wait_until_leaders_stay()
        victim, _ = before[0]
        cluster.crash(victim)
        report = cluster.load("--standalone", "--clients", CLIENTS, "--writes", 100, "--seconds", 1)
        after = cluster.leaders()
        moved = sum(after[group] != leader for group, leader in before.items() if leader[0] != victim)
        return report["connectedAfterMicroseconds"] / 1e6, moved


def measure(options):
    section = re.compile(r"^transport:\n(?:  .*\n)+", re.MULTILINE)
    if not section.search(options.configuration):
        raise Failed("cluster-configs/three-node.yaml has no 'transport' section")
    texts = {"plain": "", "tls": "transport: {peers: tls, clients: tls}\n"}
    clusters = [
        Cluster(options.binaries, options.work, name, section.sub(text, options.configuration))
        for name, text in texts.items()
    ]
    rounds = {name: [] for name in texts}
    server, encrypted = tls_redis(options.work)
    beside = {"plain": Target("redis", "redis-server", server), "tls": Target("redis", "redis-server", server, *encrypted)}
    with running(server):
        for number in range(1, options.rounds + 1):
            for cluster in clusters:
                found = measured(cluster, options.requests)
                for test in ("set", "get"):
                    found[f"redis-{test}"] = load(beside[cluster.name], test, 50, 1, options.requests)
                rounds[cluster.name].append(found)
                rates = ", ".join(f"{test} {result['rate']:.0f}/s" for test, result in found.items())
                say(f"round {number} of {options.rounds}, {cluster.name}: {rates}")
    say(f"{CLIENTS} clients come back at once ...")
    return reported(options, rounds, *storm(clusters[1]))


def reported(options, rounds, seconds, moved):
    report = {"rounds": options.rounds, "requests": options.requests}
    lines = ["requests/s                               microseconds of all servers for each"]
    lines.append(f"{'':<11}{'plain':>10}{'TLS':>10}{'ratio':>8}{'plain':>14}{'TLS':>10}{'ratio':>8}")
    for test in ("set", "get", "redis-set", "redis-get"):
        rates, times = (
            {name: statistics.median(found[test][figure] for found in all) for name, all in rounds.items()}
            for figure in ("rate", "microseconds")
        )
        for name in rounds:
            report[f"{test}-{name}"] = round(rates[name])
            report[f"{test}-{name}-server-microseconds"] = round(times[name])
        report[f"{test}-ratio"] = round(rates["tls"] / rates["plain"], 2)
        report[f"{test}-server-ratio"] = round(times["plain"] / times["tls"], 2)
        lines.append(
            f"{test:<11}{rates['plain']:>10.0f}{rates['tls']:>10.0f}{report[f'{test}-ratio']:>8}"
            f"{times['plain']:>14.0f}{times['tls']:>10.0f}{report[f'{test}-server-ratio']:>8}"
        )
    report |= {"clients": CLIENTS, "served-after": round(seconds, 2), "leaders-moved": moved}
    lines.append(
        f"{CLIENTS} clients at once after a crash: served within {seconds:.1f} s, {moved} other leaders moved"
    )
    return report, lines
