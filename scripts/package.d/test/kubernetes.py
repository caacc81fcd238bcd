"""Runs the image as a kubelet would run the StatefulSet's pods: their environment, users, volumes and probes."""
import dataclasses
import json
import os
import shutil
import signal
import time
import uuid
from pathlib import Path
from typing import Any

from clients import Application, add_application, http_status
from common import Paths, expect, wait_for
from container import CONFIGS, Container, Image, Mount, build_image, documents, hosts_file, running
from harness import is_listening
from network import Host, network

MANIFESTS = CONFIGS / "kubernetes"


class StatefulSet:
    def __init__(self, paths: Paths, image: Image, hosts: list[Host]) -> None:
        self.paths = paths
        kustomization = documents(MANIFESTS / "kustomization.yaml")[0]
        (manifest,) = documents(MANIFESTS / "statefulset.yaml")
        self.namespace = kustomization["namespace"]
        self.pod = manifest["spec"]["template"]["spec"]
        (self.container,) = self.pod["containers"]
        self.group = self.pod["securityContext"]["fsGroup"]
        expect(f"{self.container['image']}:{kustomization['images'][0]['newTag']}" == image.name, f"pods do not use {image.name}")
        expect(self.container["securityContext"]["readOnlyRootFilesystem"], "the pods can write to their root")
        expect(manifest["spec"]["replicas"] == len(hosts), f"the StatefulSet does not have {len(hosts)} pods")
        names = {f"{manifest['metadata']['name']}-{number}": host for number, host in enumerate(hosts)}
        domain = f"{manifest['spec']['serviceName']}.{self.namespace}.svc"
        dns = hosts_file(paths, {f"{name}.{domain}": host for name, host in names.items()})
        self.pods = [self.create_pod(image, name, host, dns) for name, host in names.items()]

    def create_pod(self, image: Image, name: str, host: Host, dns: Mount) -> Container:
        fields = {"metadata.name": name, "metadata.namespace": self.namespace, "status.podIP": host.address}
        environment = {
            each["name"]: each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            for each in self.container["env"]
        }
        mounts = [
            Mount(self.volume(name, each["name"]), each["mountPath"], each.get("readOnly", False))
            for each in self.container["volumeMounts"]
        ]
        user = "{runAsUser}:{runAsGroup}".format(**self.pod["securityContext"])
        command = self.container["command"] + self.container.get("args", [])
        return Container(image, name, host, user, command, [dns, *mounts], environment, [self.group])

    def volume(self, pod: str, name: str) -> Path:
        """Creates an empty volume. With 'fsGroup' it belongs to root, and the group can write to it."""
        directory = self.paths.work / f"{name}-{pod}"
        shutil.rmtree(directory, ignore_errors=True)
        is_claim = all(volume["name"] != name for volume in self.pod["volumes"])
        for path in [directory, directory / "lost+found"] if is_claim else [directory]:
            path.mkdir()
            os.chown(path, 0, self.group)
            path.chmod(0o2775)
        return directory

    def project(self, files: dict[str, str]) -> None:
        """Writes the ConfigMap and the Secret as a kubelet does: links lead to a directory that each change replaces."""
        (volume,) = self.pod["volumes"]
        for pod in self.pods:
            directory = self.paths.work / f"{volume['name']}-{pod.name}"
            previous = list(directory.glob("..version-*"))
            version = directory / f"..version-{uuid.uuid4().hex}"
            version.mkdir()
            version.chmod(0o2755)
            for name, text in files.items():
                (version / name).write_text(text)
                (version / name).chmod(volume["projected"]["defaultMode"] | 0o440)
                if not previous:
                    (directory / name).symlink_to(f"..data/{name}")
            (directory / "..new").symlink_to(version.name)
            (directory / "..new").rename(directory / "..data")
            for each in previous:
                shutil.rmtree(each)

    def port(self, name: str) -> int:
        return next(int(port["containerPort"]) for port in self.container["ports"] if port["name"] == name)

    def passes(self, pod: Container, probe: str) -> bool:
        request = self.container[f"{probe}Probe"]["httpGet"]
        return http_status(pod.host.address, self.port(request["port"]), request["path"], request.get("scheme", "HTTP")) == 200

    def wait_until_ready(self) -> None:
        wait_for("ready pods", lambda: all(self.passes(pod, "readiness") for pod in self.pods))

    def stop(self, pod: Container) -> None:
        pod.terminate()
        pod.expect_clean_exit(self.pod["terminationGracePeriodSeconds"])


def new_keys(paths: Paths, image: Image, host: Host) -> str:
    directory = paths.work / "operator"
    directory.mkdir()
    os.chown(directory, 1000, 1000)
    Container(image, "operator", host, "1000:1000", [], [Mount(directory, "/var/lib/holdfast", False)]).run(
        "holdfast", "keys", "new", "keys"
    )
    return (directory / "keys").read_text()


def check(paths: Paths) -> str:
    image = build_image(paths)
    with network(3) as hosts:
        cluster = StatefulSet(paths, image, hosts)
        files = {
            "holdfast.yaml": f"{(MANIFESTS / 'holdfast.yaml').read_text()}cluster-id: {uuid.uuid4()}\n",
            "keys": new_keys(paths, image, hosts[0]),
        }
        cluster.project(files)
        with running(cluster.pods):
            application = start(cluster)
            with application.load([host.address for host in hosts]):
                roll(cluster, application)
                for pod in cluster.pods:
                    pod.send(signal.SIGKILL)
                for pod in cluster.pods:
                    pod.wait()
                    pod.start()
                cluster.wait_until_ready()
            replace_lost_volume(cluster, files)
            run_backup_job(cluster, len(application.sessions))
            for host in hosts:
                application.expect_sessions(host.address)
    return f"probes, a drain, a rolling restart, all pods killed, a lost volume, a job; {len(application.sessions)} logins kept"


def start(cluster: StatefulSet) -> Application:
    first, *others = cluster.pods
    first.start()
    wait_for("a single pod to be alive", lambda: cluster.passes(first, "startup") and cluster.passes(first, "liveness"))
    expect(not cluster.passes(first, "readiness"), "a pod is ready without a majority")
    for pod in others:
        pod.start()
    cluster.wait_until_ready()
    services: list[Any] = documents(MANIFESTS / "services.yaml")
    (name,) = (each["metadata"]["name"] for each in services if "clusterIP" not in each["spec"])
    return add_application(first.run, f"{name}.{cluster.namespace}.svc", cluster.port("standalone"))


def roll(cluster: StatefulSet, application: Application) -> None:
    drain = int(documents(MANIFESTS / "holdfast.yaml")[0]["timing"]["drain"].removesuffix("s"))
    for pod in reversed(cluster.pods):
        earliest_exit = time.monotonic() + drain
        pod.terminate()
        wait_for("a pod that stops to be unready", lambda pod=pod: not cluster.passes(pod, "readiness"))
        # A Service still sends it clients for a moment.
        application.log_in(pod.host.address)
        pod.expect_clean_exit(cluster.pod["terminationGracePeriodSeconds"])
        expect(time.monotonic() >= earliest_exit, f"{pod.name} did not wait for 'timing.drain'")
        pod.start()
        cluster.wait_until_ready()


def run_backup_job(cluster: StatefulSet, sessions: int) -> None:
    """Runs the CronJob's pod, in the network of the first node."""
    pod = documents(MANIFESTS / "backup.yaml")[0]["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    (container,), node = pod["containers"], cluster.pods[0]
    expect(pod["volumes"][0] == cluster.pod["volumes"][0], "the job does not have the nodes' configuration")
    volumes = {"config": cluster.paths.work / f"config-{node.name}", "backups": cluster.volume("job", "backups")}
    mounts = [Mount(volumes[each["name"]], each["mountPath"], each.get("readOnly", False)) for each in container["volumeMounts"]]
    job = dataclasses.replace(
        node, name="job", user="{runAsUser}:{runAsGroup}".format(**pod["securityContext"]), mounts=[node.mounts[0], *mounts],
        environment={}, groups=[pod["securityContext"]["fsGroup"]], process=None,
    )
    file = json.loads(job.run(*container["command"], "--json"))["file"]
    expect(json.loads(job.run("holdfast", "verify", file, "--json"))["sessions"] >= sessions, "the job's backup lacks sessions")
    keep_logouts(node, job, volumes["backups"])


def keep_logouts(node: Container, job: Container, backups: Path) -> None:
    """Runs the Deployment's pod, which has the volumes of the job."""
    (container,) = documents(MANIFESTS / "logouts.yaml")[0]["spec"]["template"]["spec"]["containers"]
    password = node.run("holdfast", "users", "add", "logouts", "--role", "operator", "--quiet")
    environment = {each["name"]: each.get("value", password) for each in container["env"]}
    pod = dataclasses.replace(job, name="logouts", command=container["command"], environment=environment)
    session = json.loads(pod.run("holdfast", "session", "create", "leaver", "--json"))["id"]
    pod.run("holdfast", "session", "revoke", "--", session)
    with running([pod]):
        pod.start()
        wait_for("a listed logout", lambda: any(session[:22] in each.read_text() for each in backups.glob("*.txt")))
        wait_for("the doctor's consent", lambda: node.attempt("holdfast", "doctor", "--waive", "memory").returncode == 0)


def replace_lost_volume(cluster: StatefulSet, files: dict[str, str]) -> None:
    """Follows docs/operations/containers.md."""
    first, lost, _ = cluster.pods
    lost.kill()
    cluster.volume(lost.name, "data")
    lost.start()
    code = lost.wait()
    expect(code == 65, f"a pod that lost its volume exited with {code}, not 65")
    cluster.project(files | {"holdfast.yaml": files["holdfast.yaml"].replace("    id: 2\n", "    id: 4\n    join: true\n")})
    lost.start()
    wait_for("the new node to be alive", lambda: cluster.passes(lost, "startup"))
    # A node is alive before it opens its other ports.
    wait_for("the new node to listen", lambda: is_listening(7101, lost.host.address))
    lost.run("holdfast", "members", "replace", "--node", lost.name, "--by", lost.name)
    cluster.wait_until_ready()
    # The new node must be a full member: the cluster survives without another one.
    wait_for("can-stop", lambda: first.attempt("holdfast", "can-stop", first.name).returncode == 0)
    cluster.stop(first)
    first.start()
    cluster.wait_until_ready()
