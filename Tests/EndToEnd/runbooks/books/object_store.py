"""The runbook that keeps a backup in an object store: rclone against the S3 port of SeaweedFS."""
import json

from books.backups import follow, restore_all
from machines import Cluster
from pages import runbook
from shell import expect

REMOTE = "store:backups"
SECRET = "only-for-this-test"
# A single backup through pipes, as 'holdfast backup --help' describes it.
UPLOAD = "holdfast backup - | rclone rcat REMOTE/NAME.unverified"
CONFIRM = "rclone cat REMOTE/NAME.unverified | holdfast verify - --record && rclone moveto REMOTE/NAME.unverified REMOTE/NAME"
RESTORE = "rclone cat REMOTE/NAME | holdfast restore - --keep-sessions --node n1"


def start_store(cluster: Cluster) -> None:
    identity = {"name": "backup", "credentials": [{"accessKey": "backup", "secretKey": SECRET}], "actions": ["Admin"]}
    (cluster.folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    (cluster.folder / "rclone.conf").write_text(
        "[store]\ntype = s3\nprovider = SeaweedFS\nendpoint = http://127.0.0.1:8333\n"
        f"access_key_id = backup\nsecret_access_key = {SECRET}\n"
    )
    (cluster.folder / "store").mkdir()
    cluster.background(
        "weed server -dir=store -ip=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=32"
        " -s3 -s3.config=s3.json",
        cluster.folder / "store.log",
    )
    cluster.shell.repeat(f"rclone mkdir {REMOTE} --retries 1 --low-level-retries 1")
    cluster.shell.repeat(f"rclone copyto s3.json {REMOTE}/probe --retries 1 --low-level-retries 1")
    cluster.run(f"rclone deletefile {REMOTE}/probe")


@runbook("backup#An object store")
def object_store(cluster: Cluster, copy: str) -> None:
    def named(line: str, name: str) -> str:
        return cluster.shell.use(line, REMOTE=REMOTE).replace("NAME", name)

    cluster.begin()
    start_store(cluster)
    cluster.run(named(UPLOAD, "good"))
    cluster.run(named(CONFIRM, "good"))

    # rclone stores whatever has arrived when its input ends, and exits with 0.
    for name, length in ("empty", 0), ("short", 1000), ("almost", -1):
        cluster.shell.attempt(named(UPLOAD, name).replace("|", f"| head -c {length} |"))
        refusal = cluster.shell.attempt(named(CONFIRM, name))
        expect(refusal.returncode == 65 and "cut short" in refusal.stderr, f"the upload '{name}' is refused as cut short")
    names = set(cluster.run(f"rclone lsf {REMOTE}").split())
    expect(names == {"good", "empty.unverified", "short.unverified", "almost.unverified"}, f"only one good backup: {names}")

    follow(cluster)
    cluster.run(copy, REMOTE=REMOTE)
    cluster.run(f"rclone copy {REMOTE}/copy fetched")
    expect(f"{len(cluster.client.live)} sessions" in cluster.run("holdfast verify fetched"), "the copy has the log")
    cluster.run(named(UPLOAD, "good"))
    cluster.run(named(CONFIRM, "good"))
    restore_all(cluster, named(RESTORE, "good"))
