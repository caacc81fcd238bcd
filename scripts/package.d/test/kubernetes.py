"""Runs the chart under three kubelets, as docs/operations/kubernetes.md says: with Helm, rendered, and after the last release."""
import os
import shutil
import signal
import subprocess
import uuid
from pathlib import Path

import engines
import released
from common import Paths, Word, attempt, code, expect, log, processes, run, wait_for
from pods import EXAMPLES, NODES, REMOVAL_SECONDS, Installation

CHART = engines.CONFIGS / "helm/holdfast"
VALUES = ["-f", EXAMPLES / "values.yaml"]
# For the frozen node.
GRACE_SECONDS = 60


def check(paths: Paths) -> str:
    released.write(paths)
    # Apart, because Docker's firewall would cut the machines off.
    engines.boxed(paths, save_images)
    return engines.boxed(paths, all_ways)


def save_images(paths: Paths) -> str:
    engines.start_docker(paths)
    pause, release = paths.work / "pause", paths.work / "released"
    pause.mkdir()
    (pause / "pause.c").write_text("#include <unistd.h>\nint main(void) { for (;;) pause(); }\n")
    run("gcc", "-static", "-o", "pause", "pause.c", cwd=pause)
    engines.import_tree(pause, "pause:1", 'ENTRYPOINT ["/pause"]')
    engines.build_image(release / "cluster-configs", "released", release / "dist")
    run("docker", "save", "-o", paths.work / "images.tar", f"holdfast:{paths.version}", "holdfast:released", "pause:1")
    return ""


def start_kubelets(paths: Paths) -> None:
    folder = paths.work / "kubernetes"
    os.environ.update(KUBECONFIG=str(folder / "admin.conf"), HOME=str(paths.work))
    plugins = engines.install(paths) / "usr/lib/cni"
    run("bash", engines.HERE / "kubelets.sh", folder, paths.work / "images.tar", plugins, seconds=600)


def all_ways(paths: Paths) -> str:
    start_kubelets(paths)
    results = []
    for name, steps in ("rendered", rendered), ("from the manifests", manifests), ("from the chart", chart):
        cluster = Installation(paths)
        try:
            cluster.create_namespace()
            steps(cluster)
            cluster.delete_namespace()
        except Exception:
            attempt("kubectl", "-n", "holdfast", "get", "pods,events", "-o", "wide")
            attempt("kubectl", "-n", "holdfast", "logs", "-l", "!none", "--all-containers", "--prefix", "--ignore-errors")
            raise
        results.append(f"{name}: {cluster.visitors}")
    return f"no request failed, and no logout was undone; {'; '.join(results)}"


def helm(command: str, *more: Word) -> subprocess.CompletedProcess[str]:
    return attempt("helm", "-n", "holdfast", *command.split(), *more, seconds=900)


def expect_helm(command: str, *more: Word) -> None:
    done = helm(command, *more)
    expect(done.returncode == 0, f"helm {command} fails: {done.stderr[-300:]}")


def follow(cluster: Installation, heading: str, **names: Word) -> None:
    """Runs commands of the manual."""
    commands = code("kubernetes.md", heading)[0]
    for name, value in {"CHART": CHART, **names}.items():
        commands = commands.replace(name, str(value))
    run("bash", "-eo", "pipefail", "-c", commands, cwd=cluster.paths.work, seconds=900)


def chart(cluster: Installation) -> None:
    values = [*VALUES, "--set", f"spread=zones,terminationGracePeriodSeconds={GRACE_SECONDS}"]

    def identity() -> list[object]:
        return [cluster.get(name)["data"] for name in ("secret/holdfast-keys", "configmap/holdfast-identity")]

    earlier = cluster.paths.work / "released/cluster-configs/helm/holdfast"
    install = ("upgrade --install holdfast --set image.tag=released,spread=zones", earlier, *VALUES)
    # On a slow machine, the job of 0.5.0 applies the settings before the new cluster has its format, and does not try again.
    if "needs cluster level" in (done := helm(*install)).stderr:
        cluster.settle()
        done = helm(*install)
    expect(done.returncode == 0, f"the last release cannot be installed: {done.stderr[-300:]}")
    cluster.settle()
    first = identity()
    cluster.start_application()
    with cluster.visitors.load():
        expect_helm("upgrade holdfast", CHART, *values)
        wait_for_eviction(cluster)
        expect_helm("rollback holdfast")
        cluster.settle()
        cluster.update_with_a_pod_down(lambda: expect_helm("upgrade holdfast", CHART, *values))
        cluster.tool("upgrade finalize")
        cluster.tool("users remove logouts")
        expect(helm("upgrade holdfast --set config.reads=fast", CHART, *values).returncode, "a wrong setting is installed")
        roll_back(cluster, values)
        drain(cluster)
        freeze(cluster)
        lose_volume(cluster)
    expect(identity() == first, "an upgrade or a rollback has changed the keys or the cluster's id")

    keys = cluster.paths.work / "keys.yaml"
    keys.write_text(cluster.kubectl("get secret holdfast-keys -o yaml"))
    cluster.back_up_and_log_out()
    cluster.restore()
    cluster.back_up_and_log_out()
    expect_helm("uninstall holdfast")
    cluster.lose_all_data()
    cluster.kubectl("delete secret holdfast-keys")
    expect(helm("install holdfast", CHART).returncode and not cluster.get("secret/holdfast-keys"), "old backups get new keys")
    helm("uninstall holdfast")
    cluster.kubectl("create -f", keys)
    expect_helm("install holdfast", CHART, *values)
    expect(not cluster.passes("ready"), "an empty cluster serves before the restore")
    cluster.restore("--keep-sessions")


def wait_for_eviction(cluster: Installation) -> None:
    wait_for("the first eviction", lambda: cluster.get("statefulset/holdfast")["status"].get("updatedReplicas") == 1)


def roll_back(cluster: Installation, values: list[Word]) -> None:
    """Takes back a new setting and a new password. The cluster refuses the earlier password, and Helm must go on."""
    def upgrade(secret: str, *more: str) -> None:
        cluster.kubectl(f"create secret generic {secret} --from-literal password={uuid.uuid4()}")
        user = f"settings.users.other.role=monitor,settings.users.other.passwordSecret={secret}"
        expect_helm("upgrade holdfast", CHART, *values, "--set", ",".join([user, *more]))

    upgrade("first")
    upgrade("second", "config.limits.expire-slack=60s")
    wait_for_eviction(cluster)
    expect_helm("rollback holdfast")
    expect("not rolled back" in cluster.kubectl("logs job/holdfast-rollback"), "the rollback does not report the password")
    upgrade("third")
    cluster.settle()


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


def freeze(cluster: Installation) -> None:
    (node,) = (each for each in processes(b"holdfastd\0") if f"HOLDFAST_NODE={NODES[1]}" in (each / "environ").read_text())
    os.kill(int(node.name), signal.SIGSTOP)
    cluster.kubectl(f"delete pod {NODES[1]} --timeout {GRACE_SECONDS + 30}s")
    cluster.settle()


def lose_volume(cluster: Installation) -> None:
    lost = NODES[1]
    shutil.rmtree(volume(cluster, f"data-{lost}") / "data", ignore_errors=True)
    log.write(f"deleted the data of {lost}")
    expect_helm("upgrade holdfast --reuse-values --set ids.1=4", CHART)
    cluster.kubectl(f"delete pvc/data-{lost} pod/{lost}")
    wait_for("the replacement", lambda: cluster.passes(f"members replace --node {lost} --by {lost}", lost), 300)
    cluster.settle()


def volume(cluster: Installation, claim: str) -> Path:
    return Path(cluster.get(f"pv/{cluster.get(f'pvc/{claim}')['spec']['volumeName']}")["spec"]["local"]["path"])


def rendered(cluster: Installation) -> None:
    """With a user as OpenShift assigns it. Ends with the loss of the namespace, and a restore from the retained volume."""
    work = cluster.paths.work
    user = "podSecurityContext: {runAsUser: 1000770000, runAsGroup: 0, fsGroup: 1000770000}"
    (work / "values.yaml").write_text(f"{(EXAMPLES / 'values.yaml').read_text()}\n{user}\n")
    follow(cluster, "## Without Helm")
    cluster.settle()
    cluster.kubectl("wait job holdfast-apply --for condition=Complete --timeout 2m")
    (work / "kept.yaml").write_text(cluster.kubectl("get secret/holdfast-keys cm/holdfast-identity -o yaml"))
    cluster.start_application()
    with cluster.visitors.load():
        follow(cluster, "## Without Helm")
        cluster.update_with_a_pod_down(lambda: cluster.kubectl("rollout restart statefulset holdfast"), deletes=True)
        cluster.kubectl("delete pod", *NODES)
        cluster.settle()
    notes = [cluster.get(f"pvc/data-{name}")["metadata"]["annotations"].get("argocd.argoproj.io/sync-options") for name in NODES]
    expect(all(notes), "Argo CD would delete the nodes' claims")
    cluster.back_up_and_log_out()
    backups = volume(cluster, "holdfast-backups")
    cluster.delete_namespace()

    cluster.create_namespace()
    cluster.kubectl("create -f", work / "kept.yaml")
    cluster.kubectl("create configmap holdfast-ca --from-file", work / "ca.pem")
    cluster.start_application()
    cluster.kubectl("create configmap holdfast-restore --from-literal restore=yes")
    follow(cluster, "## Without Helm")
    cluster.restore("--backup", backups, "--keep-sessions")


def manifests(cluster: Installation) -> None:
    """Sets a cluster up with the manifests and the image of the last release, and hands it over to the chart."""
    work, identity = cluster.paths.work, uuid.uuid4()
    folder = work / "released/cluster-configs/kubernetes"
    with (folder / "holdfast.yaml").open("a") as settings:
        settings.write(f"cluster-id: {identity}\n")
    images = folder / "kustomization.yaml"
    images.write_text(images.read_text().replace(f"newTag: {released.VERSION}", "newTag: released"))
    run(Path(os.environ["HOLDFAST_RELEASED_BIN"], "holdfast"), "keys", "new", folder / "keys")
    cluster.kubectl("create secret generic holdfast-keys --from-file", folder / "keys")
    cluster.kubectl("apply -f", folder / "backups-claim.yaml")
    run("kubectl", "apply", "-k", folder)
    cluster.settle()
    cluster.visitors.password = cluster.tool("users add web --role app --quiet")
    cluster.start_application()
    (work / "values.yaml").write_text("image: {repository: holdfast}\n")
    with cluster.visitors.load():
        follow(cluster, "### From the manifests of 0.5.0", AUTHORITY=identity, CLUSTER=identity)
        cluster.settle()
    expect(cluster.get("configmap/holdfast-identity")["data"]["cluster-id"] == str(identity), "the cluster has another id")
    cluster.tool("upgrade finalize")
    cluster.back_up_and_log_out()
    # Helm's own --wait can return while the pods still run.
    expect_helm("uninstall holdfast")
    wait_for("the end of the pods", lambda: not any(cluster.get(f"pod/{name}") for name in NODES), REMOVAL_SECONDS)
    expect(cluster.get("pvc/holdfast-backups"), "uninstall keeps no backups")
