"""Runs the chart and the manifests under three kubelets, as docs/operations/kubernetes.md says."""
import os
import shutil
import subprocess
import uuid
from pathlib import Path

import engines
from common import Paths, Word, attempt, expect, log, run, wait_for
from pods import EXAMPLES, NODES, Installation

CHART = engines.CONFIGS / "helm/holdfast"


def check(paths: Paths) -> str:
    # Apart, because Docker's firewall would cut the machines off.
    engines.boxed(paths, save_images)
    return engines.boxed(paths, both)


def save_images(paths: Paths) -> str:
    engines.start_docker(paths)
    pause = paths.work / "pause"
    pause.mkdir()
    (pause / "pause.c").write_text("#include <unistd.h>\nint main(void) { for (;;) pause(); }\n")
    run("gcc", "-static", "-o", "pause", "pause.c", cwd=pause)
    engines.import_tree(pause, "pause:1", 'ENTRYPOINT ["/pause"]')
    # The same programs stand in for the next release.
    run("docker", "tag", f"holdfast:{paths.version}", "holdfast:next")
    run("docker", "save", "-o", paths.work / "images.tar", f"holdfast:{paths.version}", "holdfast:next", "pause:1")
    return ""


def both(paths: Paths) -> str:
    folder = paths.work / "kubernetes"
    os.environ.update(KUBECONFIG=str(folder / "admin.conf"), HOME=str(paths.work))
    plugins = engines.install(paths) / "usr/lib/cni"
    run("bash", engines.HERE / "kubelets.sh", folder, paths.work / "images.tar", plugins, seconds=600)
    results = []
    for name, steps in ("the manifests", manifests), ("the chart", chart):
        cluster = Installation(paths)
        try:
            steps(cluster)
        except Exception:
            attempt("kubectl", "-n", "holdfast", "get", "pods,events", "-o", "wide")
            attempt("kubectl", "-n", "holdfast", "logs", "-l", "!none", "--all-containers", "--prefix", "--ignore-errors")
            raise
        results.append(f"{name}: {cluster.visitors}")
        # This deletes the pods first, while their names still resolve.
        run("kubectl", "delete", "namespace", "holdfast", "--timeout", "9m", seconds=570)
    return f"no request failed, and no logout was undone; {'; '.join(results)}"


def helm(command: str, *more: Word) -> subprocess.CompletedProcess[str]:
    return attempt("helm", "-n", "holdfast", *command.split(), *more, seconds=900)


def upgrade(*options: str) -> None:
    expect(helm("upgrade holdfast --reuse-values", CHART, *options).returncode == 0, f"helm upgrade {' '.join(options)} fails")


def chart(cluster: Installation) -> None:
    def install() -> None:
        done = helm("install holdfast", CHART, "-f", EXAMPLES / "values.yaml", "--set", "spread=zones")
        expect(done.returncode == 0, f"helm install fails: {done.stderr[-300:]}")

    def identity() -> list[object]:
        return [cluster.get(name)["data"] for name in ("secret/holdfast-keys", "configmap/holdfast-identity")]

    install()
    cluster.settle()
    first = identity()
    cluster.start_application()
    with cluster.visitors.load():
        expect(helm("upgrade holdfast --reuse-values --set config.reads=fast", CHART).returncode, "a wrong setting is installed")
        upgrade("--set", "config.limits.expire-slack=60s")
        cluster.settle()
        upgrade("--set", "image.tag=next")
        cluster.settle()
        cluster.update_with_a_pod_down(lambda: expect(helm("rollback holdfast 1").returncode == 0, "helm rollback fails"))
        drain(cluster)
        lose_volume(cluster)
    expect(identity() == first, "an upgrade or a rollback has changed the keys or the cluster's id")

    keys = cluster.paths.work / "keys.yaml"
    keys.write_text(cluster.kubectl("get secret holdfast-keys -o yaml"))
    cluster.back_up_and_log_out()
    cluster.restore()
    cluster.back_up_and_log_out()
    expect(helm("uninstall holdfast").returncode == 0, "helm uninstall fails")
    cluster.lose_all_data()
    cluster.kubectl("delete secret holdfast-keys")
    expect(helm("install holdfast", CHART).returncode and not cluster.get("secret/holdfast-keys"), "old backups get new keys")
    helm("uninstall holdfast")
    cluster.kubectl("create -f", keys)
    install()
    expect(not cluster.passes("ready"), "an empty cluster serves before the restore")
    cluster.restore("--keep-sessions")


def drain(cluster: Installation) -> None:
    """Drains the machine of the backups, unless the application runs there."""
    application = cluster.machine("app=web")
    machines = [cluster.machine("app.kubernetes.io/name=holdfast-backup"), "node1", "node2"]
    first, second = [each for each in dict.fromkeys([*machines, "node3"]) if each != application]
    run("kubectl", "drain", first, "--delete-emptydir-data", "--timeout", "3m")
    refused = attempt("kubectl", "drain", second, "--delete-emptydir-data", "--timeout", "8s")
    expect("disruption budget" in refused.stderr, "a second machine can be drained")
    cluster.visitors.expect_service()
    run("kubectl", "uncordon", first, second)
    cluster.settle()


def lose_volume(cluster: Installation) -> None:
    lost = NODES[1]
    volume = cluster.get(f"pvc/data-{lost}")["spec"]["volumeName"]
    shutil.rmtree(Path(cluster.get(f"pv/{volume}")["spec"]["local"]["path"], "data"), ignore_errors=True)
    log.write(f"deleted the data of {lost}")
    upgrade("--set", "ids.1=4")
    cluster.kubectl(f"delete pvc/data-{lost} pod/{lost}")
    wait_for("the replacement", lambda: cluster.passes(f"members replace --node {lost} --by {lost}", lost), 300)
    cluster.settle()


def manifests(cluster: Installation) -> None:
    folder = shutil.copytree(engines.CONFIGS / "kubernetes", cluster.paths.work / "manifests")
    settings = folder / "holdfast.yaml"
    text, first_id = settings.read_text(), uuid.uuid4()
    settings.write_text(f"{text}cluster-id: {first_id}\n")
    run("dpkg", "--extract", cluster.paths.package, folder / "package")
    run(folder / "package/usr/bin/holdfast", "keys", "new", folder / "keys")
    cluster.kubectl("create secret generic holdfast-keys --from-file", folder / "keys")
    cluster.kubectl("apply -f", folder / "backups-claim.yaml")
    run("kubectl", "apply", "-k", folder)
    cluster.settle()
    cluster.visitors.password = cluster.tool("users add web --role app --quiet")
    cluster.start_application()
    with cluster.visitors.load():
        cluster.update_with_a_pod_down(lambda: cluster.kubectl("rollout restart statefulset holdfast"))
    cluster.back_up_and_log_out()
    run("kubectl", "delete", "-k", folder)
    cluster.lose_all_data()
    settings.write_text(f"{text}cluster-id: {uuid.uuid4()}\nauthority-id: {first_id}\n")
    cluster.kubectl("create configmap holdfast-restore --from-literal restore=yes")
    run("kubectl", "apply", "-k", folder)
    cluster.restore("--keep-sessions")
