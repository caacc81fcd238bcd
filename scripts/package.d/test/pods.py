"""A Holdfast cluster in one namespace of the test's Kubernetes, and what all ways of installing it share."""
import json
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from common import ROOT, Paths, Word, attempt, expect, run, wait_for
from engines import CONFIGS
from visitors import Visitors

NODES = [f"holdfast-{number}" for number in range(3)]
EXAMPLES = ROOT / "docs/examples/kubernetes"
REMOVAL_SECONDS = 90


@dataclass
class Installation:
    paths: Paths
    visitors: Visitors = field(default_factory=lambda: Visitors(secrets.token_hex()))

    def create_namespace(self) -> None:
        run("kubectl", "create", "namespace", "holdfast")
        run("kubectl", "label", "namespace", "holdfast", "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("create secret generic web --from-literal", f"password={self.visitors.password}")

    def delete_namespace(self) -> None:
        """This deletes the pods first, while all else is still there."""
        run("kubectl", "delete", "namespace", "holdfast", "--wait=false")
        wait_for("the end of the pods", lambda: not self.kubectl("get pods -o name"), REMOVAL_SECONDS)
        # Otherwise Kubernetes looks again only after half of the grace period.
        attempt("kubectl", "annotate", "namespace", "holdfast", "pods=gone")
        run("kubectl", "wait", "namespace", "holdfast", "--for", "delete", "--timeout", f"{REMOVAL_SECONDS}s")

    def kubectl(self, line: str, *more: Word) -> str:
        return run("kubectl", "-n", "holdfast", *line.split(), *more, seconds=660)

    def tool(self, line: str, pod: str = NODES[0]) -> str:
        return self.kubectl(f"exec {pod} -c holdfast -- holdfast {line}")

    def passes(self, line: str, pod: str = NODES[0]) -> bool:
        return attempt(*f"kubectl -n holdfast exec {pod} -c holdfast -- holdfast {line}".split()).returncode == 0

    def get(self, name: str) -> Any:
        """Returns an object, or None."""
        return json.loads(run("kubectl", "-n", "holdfast", "get", name, "--ignore-not-found", "-o", "json", quiet=True) or "null")

    def machine(self, selector: str) -> str:
        return self.kubectl(f"get pods -l {selector} -o jsonpath={{.items[0].spec.nodeName}}")

    def settle(self) -> None:
        """Waits until all nodes run the newest template, and each could stop."""
        generation = self.get("statefulset/holdfast")["metadata"]["generation"]
        for name, count in ("observedGeneration", generation), ("updatedReplicas", 3), ("availableReplicas", 3):
            self.kubectl(f"wait statefulset holdfast --for jsonpath={{.status.{name}}}={count} --timeout 6m")
        wait_for("a ready cluster", lambda: self.passes("ready") and self.passes(f"can-stop {NODES[0]}"))

    def start_application(self) -> None:
        if not self.get("configmap/holdfast-ca"):
            file = self.paths.work / "ca.pem"
            file.write_text(self.tool("certs ca") + "\n")
            self.kubectl("create configmap holdfast-ca --from-file", file)
        self.kubectl("apply -f", EXAMPLES / "sidecar.yaml")
        self.kubectl("rollout status deployment web --timeout 2m")

    def update_with_a_pod_down(self, update: Callable[[], object], deletes: bool = False) -> None:
        """The other pods must go on serving until the first one is back. With `deletes`, also if one is deleted by hand."""
        machine = self.get(f"pod/{NODES[0]}")["spec"]["nodeName"]
        run("kubectl", "cordon", machine)
        self.kubectl(f"delete pod {NODES[0]}")
        before = [self.get(f"pod/{name}")["metadata"]["uid"] for name in NODES[1:]]
        update()
        self.serve(20)
        log = self.kubectl("logs deployment/holdfast-updater --tail 1")
        expect(f"{NODES[0]} is not ready" in log, f"the updater's log does not say why it waits: {log}")
        pods = [self.get(f"pod/{name}")["metadata"] for name in NODES[1:]]
        expect([pod["uid"] for pod in pods if "deletionTimestamp" not in pod] == before, "the update has deleted a second pod")
        if deletes:
            self.kubectl(f"delete pod {NODES[2]} --wait=false")
            self.serve(40)
            expect("waiting:" in self.kubectl(f"logs {NODES[2]} -c holdfast"), "the pod's log does not say why it waits")
        run("kubectl", "uncordon", machine)
        self.settle()

    def serve(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.visitors.expect_service()

    def back_up_and_log_out(self) -> None:
        """Only the log knows of these logouts."""
        self.visitors.visit(logins=20, logouts=20)
        self.visitors.expect_state()
        wait_for("the doctor's consent", lambda: self.passes("doctor"))
        now, verify = time.time(), "exec deployment/holdfast-backup -c backup -- holdfast verify /var/backups/holdfast --json"
        wait_for("the backup", lambda: json.loads(self.kubectl(verify))["completeUntil"] > now)

    def lose_all_data(self) -> None:
        """For a removed installation: its pods must end, although each takes a part of the majority."""
        wait_for("the end of the pods", lambda: not any(self.get(f"pod/{name}") for name in NODES), REMOVAL_SECONDS)
        self.kubectl("delete pvc", *(f"data-{name}" for name in NODES))

    def restore(self, *flags: Word) -> None:
        run(CONFIGS / "kubernetes/restore.sh", *flags, seconds=900)
        self.visitors.expect_state()
        wait_for("the doctor's consent", lambda: self.passes("doctor"), 180)
