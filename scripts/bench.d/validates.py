"""SESSION VALIDATE compared with GET, both sent to one group's leader by 50 clients."""
import statistics

from harness import Failed, say
from resp import Connection, Refused
from servers import Cluster, redis_benchmark, running

VALUE = "a" * 256
KEY = "{bench}"
FAILURES_MAX = 10


def load(port, requests, *words):
    return redis_benchmark("-p", port, "-c", 50, "-n", requests, *words)["rate"]


def leader_port(cluster):
    """The port of the node that leads the key's group."""
    connection = Connection(cluster.port)
    try:
        connection.ask("GET", KEY)
        return cluster.port
    except Refused as refusal:
        if not str(refusal).startswith("MOVED"):
            raise
        return int(str(refusal).rpartition(":")[2])
    finally:
        connection.close()


def round_of(cluster, requests, session):
    """Requests a second of each command; `None` if the leader moved: redis-benchmark counts a redirection as a reply."""
    port = leader_port(cluster)
    found = {
        "get": load(port, requests, "GET", KEY),
        "validate": load(port, requests, "SESSION", "VALIDATE", session),
        "validate-getall": load(port, requests, "SESSION", "VALIDATE", session, "GETALL"),
    }
    return found if leader_port(cluster) == port else None


def measure(options):
    cluster = Cluster(options.binaries, options.work, "cluster", options.configuration)
    rounds, failures = [], 0
    with running(cluster):
        cluster.start().wait_until_leaders_stay()
        connection = Connection(cluster.standalone_port)
        connection.ask("SET", KEY, VALUE)
        reply = connection.ask("SESSION", "CREATE", "bench", "SET", "attributes", VALUE)
        session = reply[reply.index("id") + 1]
        connection.close()
        while len(rounds) < options.rounds:
            found = round_of(cluster, options.requests, session)
            if found:
                rounds.append(found)
                rates = " ".join(f"{name} {rate:.0f}" for name, rate in found.items())
                say(f"round {len(rounds)} of {options.rounds}: {rates}")
            else:
                failures += 1
                if failures == FAILURES_MAX:
                    raise Failed(f"the leader moved in {failures} rounds")
    medians = {name: statistics.median(each[name] for each in rounds) for name in rounds[0]}
    report = {"rounds": options.rounds, "requests": options.requests}
    report |= {name: round(rate) for name, rate in medians.items()}
    report["cost"] = round(medians["get"] / medians["validate"], 2)
    report["cost-getall"] = round(medians["get"] / medians["validate-getall"], 2)
    return report, [
        f"{'':<26}{'requests/s':>11}{'cost':>7}",
        f"{'GET of 256 bytes':<26}{report['get']:>11}{1:>7}",
        f"{'SESSION VALIDATE':<26}{report['validate']:>11}{report['cost']:>7}",
        f"{'with 256 bytes of fields':<26}{report['validate-getall']:>11}{report['cost-getall']:>7}",
    ]
