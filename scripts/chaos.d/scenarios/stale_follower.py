"""A follower freezes before a logout, and is asked for that session as it wakes: it must not accept it."""
import contextlib
import signal

from cluster import Cluster
from common import STANDALONE_PORT, Unfit
from node import Node
from processes import is_stopped
from resp import Connection

SETTINGS = "timing: {election: 2s}"
# Enough subjects for each group to have one.
SUBJECTS = 8


def status(reply: list[str]) -> str:
    return reply[reply.index("status") + 1]


def ask_after_logout(cluster: Cluster, follower: Node, is_cut: bool) -> None:
    other = cluster.others(follower)[0]
    logins = [other.ask("SESSION", "CREATE", f"stale{number}", timeout=30) for number in range(SUBJECTS)]
    ids = [login[login.index("id") + 1] for login in logins]
    questions = [("SESSION", "VALIDATE", each, "NOTOUCH") for each in ids]
    with contextlib.closing(Connection(STANDALONE_PORT, follower.host, 30)) as connection:
        if {status(reply) for reply in connection.ask_all(questions)} != {"valid"}:
            raise Unfit(f"{follower.name} does not know a login")
        if is_cut:
            cluster.network.cut([follower], cluster.others(follower))
        follower.is_paused = True
        follower.process.send_signal(signal.SIGSTOP)
        try:
            cluster.wait(lambda: is_stopped(follower.process), f"{follower.name} does not stop")
            for each in ids:
                other.ask("SESSION", "REVOKE", each, timeout=30)
            connection.socket.sendall(b"".join(map(connection.encode, questions)))
        finally:
            follower.process.send_signal(signal.SIGCONT)
            follower.is_paused = False
        cluster.note(f"pause: {follower.name}, over {SUBJECTS} logouts")
        if is_cut:
            cluster.sleep(0.3)
            cluster.network.heal("partition")
        if "valid" in [status(connection.read()) for _ in ids]:
            raise Unfit(f"{follower.name} accepted a session after its logout")


def run(cluster: Cluster) -> None:
    cluster.network.require()
    while cluster.goes_on():
        for is_cut in (False, True):
            with cluster.keeping_leader():
                # The last member leads neither of the two groups.
                ask_after_logout(cluster, cluster.members[-1], is_cut)
            # After a failure, a follower forwards all reads for two election timeouts.
            cluster.sleep(4.5)
