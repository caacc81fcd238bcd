"""A Holdfast cluster in one namespace of the test's Kubernetes, and what both ways of installing it share."""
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


@dataclass
class Installation:
    paths: Paths
    visitors: Visitors = field(default_factory=lambda: Visitors(secrets.token_hex()))

    def __post_init__(self) -> None:
        run("kubectl", "create", "namespace", "holdfast")
        run("kubectl", "label", "namespace", "holdfast", "pod-security.kubernetes.io/enforce=restricted")
        self.kubectl("create secret generic web --from-literal", f"password={self.visitors.password}")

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
        self.kubectl("rollout status statefulset holdfast --timeout 10m")
        wait_for("a ready cluster", lambda: self.passes("ready") and self.passes(f"can-stop {NODES[0]}"))

    def start_application(self) -> None:
        file = self.paths.work / "ca.pem"
        file.write_text(self.tool("certs ca") + "\n")
        self.kubectl("create configmap holdfast-ca --from-file", file)
        self.kubectl("apply -f", EXAMPLES / "sidecar.yaml")
        self.kubectl("rollout status deployment web --timeout 2m")

    def update_with_a_pod_down(self, update: Callable[[], object]) -> None:
        """The update begins with the last pod. That must go on serving until the first one is back."""
        machine = self.get(f"pod/{NODES[0]}")["spec"]["nodeName"]
        run("kubectl", "cordon", machine)
        self.kubectl(f"delete pod {NODES[0]}")
        update()
        wait_for("the update", lambda: "deletionTimestamp" in self.get(f"pod/{NODES[2]}")["metadata"])
        # Longer than the pod would wait if it believed that all have to stop.
        end = time.monotonic() + 125
        while time.monotonic() < end:
            self.visitors.expect_service()
        expect("waiting:" in self.kubectl(f"logs {NODES[2]} -c holdfast"), "the pod's log does not say why it waits")
        run("kubectl", "uncordon", machine)
        self.settle()

    def back_up_and_log_out(self) -> None:
        """Only the log knows of these logouts."""
        self.visitors.visit(logins=0, logouts=20)
        self.visitors.expect_state()
        wait_for("the doctor's consent", lambda: self.passes("doctor"))
        now, verify = time.time(), "exec deployment/holdfast-backup -c backup -- holdfast verify /var/backups/holdfast --json"
        wait_for("the backup", lambda: json.loads(self.kubectl(verify))["completeUntil"] > now)

    def lose_all_data(self) -> None:
        """For a removed installation: its pods must end, although each takes a part of the majority."""
        wait_for("the end of the pods", lambda: not any(self.get(f"pod/{name}") for name in NODES), 180)
        self.kubectl("delete pvc", *(f"data-{name}" for name in NODES))

    def restore(self, *flags: str) -> None:
        run(CONFIGS / "kubernetes/restore.sh", *flags, seconds=900)
        self.visitors.expect_state()
        wait_for("the doctor's consent", lambda: self.passes("doctor"), 180)
