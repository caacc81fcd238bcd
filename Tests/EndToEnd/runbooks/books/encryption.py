"""The runbooks of keys and certificates."""
import re
import shutil
import ssl

from books.backups import restore_all
from clients import CLUSTER_PORT
from machines import Cluster
from pages import inline, runbook
from resp import Connection
from shell import expect, wait


def use_tls(cluster: Cluster) -> None:
    cluster.run("holdfast certs ca > ca.pem")
    cluster.client.authority = cluster.folder / "ca.pem"


@runbook("keys#Change the key of a running cluster", "backup#A single file", "backup#A backup with an old key")
def change_key(cluster: Cluster, *lines: str) -> None:
    *steps, backup, restore = lines
    cluster.begin()
    use_tls(cluster)
    cluster.run(backup)
    old = cluster.info(cluster.nodes[0])["sealing_keys_in_use"]
    output = ""
    for line in steps:
        if line.startswith("systemctl"):
            cluster.reload(line)
        else:
            expect("KEY" not in line or old in output, "the last command has printed the old key's id")
            output = cluster.run(line, FILE="keys", KEY=old)
        for node in cluster.nodes:
            expect(not cluster.client.refusal(node.host, "PING"), f"a client with ca.pem connects after '{line}'")
    expect(old not in cluster.run(inline("keys", "keys list"), FILE="keys"), "the old key is gone")
    (cluster.folder / f"keys.removed-{old}").rename(cluster.folder / "REMOVED")
    cluster.stop(*cluster.nodes)
    cluster.start_all()
    cluster.client.check(cluster.host)
    restore_all(cluster, restore)


@runbook("keys#Turn encryption on or off")
def encrypt_disks(cluster: Cluster) -> None:
    def is_readable() -> list[bool]:
        cluster.stop(*cluster.nodes)
        found = [any(b"user-" in file.read_bytes() for file in node.data.rglob("*") if file.is_file()) for node in cluster.nodes]
        cluster.start_all()
        return found

    del cluster.settings["transport"]
    cluster.begin("at-rest: {encryption: off}")
    expect(all(is_readable()), "subjects can be read on disks without encryption")
    with_keys = cluster.shell.use(inline("keys", "at-rest: {"), FILE="keys")
    cluster.restart_each(with_keys)
    cluster.restart_each(re.sub("encryption: off, ", "", with_keys))
    cluster.use()
    expect(not any(is_readable()), "no subject can be read on the disks")
    cluster.restart_each(with_keys)
    wait(lambda: all(cluster.info(node)["sealing_keys_in_use"] == "clear" for node in cluster.nodes), "no data needs a key")
    cluster.restart_each("at-rest: {encryption: off}")


@runbook("certificates", "certificates#Add a balancer's name")
def turn_tls_on(cluster: Cluster, authority: str, ping: str, status: str, names: str) -> None:
    del cluster.settings["transport"]
    cluster.begin()
    cluster.restart_each(inline("certificates", "peers: both"))
    cluster.use()
    cluster.run(authority)
    cluster.restart_each(inline("certificates", "clients: tls"))
    expect(cluster.client.refusal(cluster.host, "PING"), "a client without TLS is refused")
    cluster.client.authority = cluster.folder / "ca.pem"
    expect("PONG" in cluster.run(ping, HOST=cluster.host), "redis-cli connects")
    cluster.run(status, HOST=cluster.host)
    cluster.restart_each(cluster.shell.use(names))
    for node in cluster.nodes:
        connection = Connection(CLUSTER_PORT, node.host, tls=ssl.create_default_context(cafile=cluster.client.authority))
        found = {name for _, name in connection.socket.getpeercert()["subjectAltName"]}
        connection.close()
        expect(found >= {"lb.example.com", "10.0.0.5"}, f"the balancer's names are in the certificate: {found}")


@runbook("certificates#Use your own certificate")
def own_certificate(cluster: Cluster) -> None:
    cluster.begin()
    names = ",".join(f"IP:{node.host}" for node in cluster.nodes)
    issue = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own -addext subjectAltName={names} -keyout own.key -out own.pem"
    cluster.run(issue)
    cluster.restart_each("transport: {peers: tls, certificate: own.pem, private-key: own.key}")
    cluster.client.authority = shutil.copy(cluster.folder / "own.pem", cluster.folder / "first.pem")
    cluster.check()
    cluster.run(issue)
    cluster.reload()
    wait(lambda: cluster.client.refusal(cluster.host, "PING"), "the first certificate is replaced")
    cluster.client.authority = cluster.folder / "own.pem"
