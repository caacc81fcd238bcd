"""The runbooks that create a cluster and its users."""
import re

from clients import Client
from machines import Cluster
from pages import Failed, inline, runbook
from shell import expect


def password(output: str) -> str:
    if found := re.search(r"[\w-]{24,}", output):
        return found[0]
    raise Failed(f"no password in: {output}")


def expect_login(cluster: Cluster, user: str, valid: list[str], invalid: list[str]) -> None:
    for node in cluster.nodes:
        accepted = [each for each in valid + invalid if not Client().refusal(node.host, "AUTH", user, each)]
        expect(accepted == valid, f"{node.name} accepts {valid} for {user}, and refuses {invalid}")


def become_operator(cluster: Cluster) -> None:
    cluster.client.login = ("ops", password(cluster.run("holdfast users add ops --role operator")))


@runbook("install", "overview#See the state", "monitoring")
def new_cluster(cluster: Cluster, *others: str) -> None:
    flags = [node.host for node in cluster.nodes] + ["--directory . --data data"]
    if cluster.is_placed:
        flags += [inline("install", "--replicas"), inline("install", "--zones")]
    cluster.run("holdfast init", " ".join(flags))
    (cluster.folder / "holdfast.yaml").rename(cluster.folder / "CONFIG")
    for node in cluster.nodes:
        # The machines share a file system here, so they need no invitations.
        cluster.start(node, f"holdfastd --node n1 --data {node.data}")
    cluster.shell.repeat("holdfast ready")
    cluster.client.login = ("web", password(cluster.run("holdfast users add web --role app")))
    cluster.run("holdfast certs ca > ca.pem")
    cluster.client.authority = cluster.folder / "ca.pem"
    cluster.use()
    for line in others:
        cluster.run(line)
    become_operator(cluster)


@runbook("users")
def manage(cluster: Cluster, add: str, log_in: str, show: str, change: str, role: str, disable: str) -> None:
    cluster.begin()
    first = password(cluster.run(add))
    expect(cluster.client.refusal(cluster.host, "GET", "key").startswith("NOAUTH"), "all clients must log in")
    reply = cluster.shell.attempt(log_in, typed=first + "\n").stdout
    expect(created := re.findall(r"\bid\n(.+)", reply), f"redis-cli creates a session: {reply}")
    cluster.client.live += created
    expect("shop" in cluster.run(show), "the list has the user")
    second = password(cluster.run(change))
    expect_login(cluster, "shop", [second], [first])
    cluster.run(role)
    cluster.client.login = ("shop", second)
    cluster.client.check(cluster.host)
    expect(cluster.client.refusal(cluster.host, "SESSION", "CREATE", "bob").startswith("NOPERM"), "'check' only validates")
    become_operator(cluster)
    for verb in ("disable", "enable", "remove"):
        cluster.run(disable, disable=verb)
        is_refused = bool(Client().refusal(cluster.host, "AUTH", "shop", second))
        expect(is_refused == (verb != "enable"), f"'{verb}' takes effect at once")


@runbook("users#Change a password without an outage")
def two_passwords(cluster: Cluster, retain: str, discard: str) -> None:
    cluster.begin()
    become_operator(cluster)
    old = password(cluster.run("holdfast users add shop --role app"))
    new = password(cluster.run(retain))
    expect(cluster.shell.attempt(retain).returncode != 0, "a third password is refused")
    expect_login(cluster, "shop", [old, new], [])
    cluster.run(discard)
    expect_login(cluster, "shop", [new], [old])


@runbook("users#A lost password")
def lost_password(cluster: Cluster, show: str, change: str, enable: str) -> None:
    cluster.begin()
    become_operator(cluster)
    cluster.run("holdfast users disable ops")
    expect("disabled" in cluster.run(show), "the list shows the user as disabled")
    new = password(cluster.run(change))
    cluster.run(enable)
    expect_login(cluster, "ops", [new], [cluster.client.login[1]])
    cluster.client.login = ("ops", new)
