"""Checks the Compose file and the rendered chart with the validators of others."""
from pathlib import Path
from typing import Any

import engines
from common import ROOT, Paths, attempt, expect, run
from engines import CONFIGS, documents


def validator(paths: Paths) -> Path:
    """Installs kubernetes-validate once, and returns it."""
    program = paths.cache / "validator/bin/kubernetes-validate"
    if not program.exists():
        run("/usr/bin/python3", "-m", "venv", program.parents[1])
        run(program.with_name("pip"), "install", "kubernetes-validate")
    return program


def validate(paths: Paths) -> str:
    compose = engines.install(paths) / "usr/libexec/docker/cli-plugins/docker-compose"
    expect_strict(paths, CONFIGS / "container/compose.yaml", "read_only", [compose, "-f"], ["config"])
    chart = ["helm", "template", "holdfast", CONFIGS / "helm/holdfast", "-f", ROOT / "docs/examples/kubernetes/values.yaml"]
    options = "nodes=5,spread=zones,networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=web"
    count = 0
    for command in chart, [*chart, "--set", options]:
        rendered = paths.work / "rendered.yaml"
        rendered.write_text(run(*command, quiet=True) + "\n")
        expect_strict(paths, rendered, "readOnlyRootFilesystem", [validator(paths), "--strict"], [])
        objects = {(each["kind"], each["metadata"]["name"]): each for each in documents(rendered) if each}
        check_relations(objects)
        count += len(objects)
    return f"docker-compose accepts the Compose file, kubernetes-validate {count} objects"


def expect_strict(paths: Paths, file: Path, key: str, before: list[str | Path], after: list[str]) -> None:
    """A validator must accept the file, but not with a misspelled key."""
    run(*before, file, *after)
    misspelled = paths.work / "misspelled.yaml"
    misspelled.write_text(file.read_text().replace(key, key + "x"))
    expect(attempt(*before, misspelled, *after).returncode != 0, f"the validator accepts a misspelled '{key}'")


def check_relations(objects: dict[tuple[str, str], Any]) -> None:
    """Checks what no schema does: the settings on which the cluster's majority depends."""
    pods = objects["StatefulSet", "holdfast"]["spec"]
    headless = objects["Service", pods["serviceName"]]["spec"]
    budget = objects["PodDisruptionBudget", "holdfast"]["spec"]
    job = objects["Deployment", "holdfast-backup"]["spec"]["template"]
    expect(pods["podManagementPolicy"] == "Parallel", "the first pod would wait for a majority forever")
    expect(pods["updateStrategy"]["type"] == "OnDelete", "an update would not heed the disruption budget")
    expect(headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"], "unready pods would have no names")
    expect(budget["minAvailable"] == pods["replicas"] // 2 + 1, "the disruption budget is not the majority")
    selectors = [each["spec"]["selector"] for (kind, _), each in objects.items() if kind == "Service"]
    for selector in *selectors, budget["selector"]["matchLabels"], pods["selector"]["matchLabels"]:
        expect(selector.items() <= pods["template"]["metadata"]["labels"].items(), f"{selector} selects no pod")
        expect(not selector.items() <= job["metadata"]["labels"].items(), f"{selector} takes the backup's pod for a node")
    expect(job["spec"]["containers"][0]["image"] == pods["template"]["spec"]["containers"][0]["image"], "the images differ")
