"""The first node is 70 ms away, and has `leads: last`: clients of the others must not wait for it."""
import contextlib

import sickness
from cluster import Cluster
from common import Unfit
from relay import Relay
from service import direct, percent_slow, require_success

SETTINGS = sickness.SETTINGS


def prepare(cluster: Cluster) -> None:
    sickness.prepare(cluster)
    cluster.config.write_text(cluster.config.read_text().replace("peer-port:", "leads: last, peer-port:", 1))


def run(cluster: Cluster) -> None:
    far, near = cluster.members[:2]
    with contextlib.closing(Relay(0.07)) as relay:
        relay.connect(cluster.members, far)
        cluster.wait(lambda: all(group["role"] != "leader" for group in far.groups()), f"{far.name} leads")
        with cluster.service.probing() as probes, cluster.service.visiting(direct(cluster.others(far))) as requests:
            cluster.sleep(cluster.seconds)
        require_success(requests)
        trip, slow = cluster.traffic.round_trip(far, near), percent_slow(requests, probes)
        cluster.note(f"distance: a round trip of {trip} ms, {slow:.1f} % slow requests", trip >= 140)
        if slow > 1:
            raise Unfit(f"{slow:.1f} % of the requests were slow")
        if reasons := sickness.reasons(cluster):
            raise Unfit(f"distance counts as a fault: {reasons}")
