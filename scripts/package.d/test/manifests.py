"""Checks the Compose file and the Kubernetes manifests with the validators of others, and against each other."""
import shutil
from pathlib import Path
from typing import Any

from common import Paths, attempt, expect, run
from container import CONFIGS, documents


def validators(paths: Paths) -> Path:
    """Installs the validators once, and returns their directory."""
    directory = paths.cache / "validators"
    if not (directory / "complete").exists():
        expect(shutil.which("micromamba"), "micromamba is not in PATH; install it to get the validators from conda-forge")
        shutil.rmtree(directory, ignore_errors=True)
        run("micromamba", "create", "-y", "-p", directory / "conda", "-c", "conda-forge", "docker-compose", "kubernetes-client")
        run("/usr/bin/python3", "-m", "venv", directory / "python")
        run(directory / "python/bin/pip", "install", "kubernetes-validate")
        (directory / "complete").touch()
    return directory


def validate(paths: Paths) -> str:
    tools = validators(paths)
    rendered = paths.work / "rendered.yaml"
    rendered.write_text(run(tools / "conda/bin/kubectl", "kustomize", CONFIGS / "kubernetes") + "\n")
    checks: list[tuple[list[str | Path], Path, list[str], str]] = [
        ([tools / "conda/bin/docker-compose", "-f"], CONFIGS / "container/compose.yaml", ["config"], "read_only"),
        ([tools / "python/bin/kubernetes-validate", "--strict"], rendered, [], "readOnlyRootFilesystem"),
    ]
    for before, file, after, key in checks:
        run(*before, file, *after)
        misspelled = paths.work / "misspelled.yaml"
        misspelled.write_text(file.read_text().replace(key, key + "x"))
        expect(attempt(*before, misspelled, *after).returncode != 0, f"the validator accepts a misspelled '{key}'")
    objects = {(each["kind"], each["metadata"]["name"]): each for each in documents(rendered)}
    check_relations(objects)
    return f"docker-compose accepts the Compose file, kubernetes-validate {len(objects)} objects"


def check_relations(objects: dict[tuple[str, str], Any]) -> None:
    """Checks what no schema does: the settings on which the cluster's majority depends."""
    pods = objects["StatefulSet", "holdfast"]["spec"]
    headless = objects["Service", pods["serviceName"]]["spec"]
    budget = objects["PodDisruptionBudget", "holdfast"]["spec"]
    job = objects["CronJob", "holdfast-backup"]["spec"]["jobTemplate"]["spec"]["template"]
    expect(pods["podManagementPolicy"] == "Parallel", "the first pod would wait for a majority forever")
    expect(headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"], "unready pods would have no names")
    expect(budget["minAvailable"] == pods["replicas"] // 2 + 1, "the disruption budget is not the majority")
    selectors = [each["spec"]["selector"] for (kind, _), each in objects.items() if kind == "Service"]
    for selector in *selectors, budget["selector"]["matchLabels"], pods["selector"]["matchLabels"]:
        expect(selector.items() <= pods["template"]["metadata"]["labels"].items(), f"{selector} selects no pod")
        expect(not selector.items() <= job["metadata"]["labels"].items(), f"{selector} takes the backup's pod for a node")
    expect(job["spec"]["containers"][0]["image"] == pods["template"]["spec"]["containers"][0]["image"], "the images differ")
