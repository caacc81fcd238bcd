"""Runs the image with the commands, users and volumes of the Compose file."""
from typing import Any

from clients import add_application, http_status
from common import Paths, expect, run, wait_for
from container import CONFIGS, Container, Image, Mount, build_image, documents, hosts_file, running
from network import Host, network


def create(paths: Paths, image: Image, name: str, service: dict[str, Any], hosts: dict[str, Host]) -> Container:
    expect(service["image"] == image.name, f"the service {name} does not use {image.name}")
    expect(service["read_only"] and service["cap_drop"] == ["ALL"], f"the service {name} has more rights than it needs")
    mounts = [hosts_file(paths, hosts)]
    for volume in service["volumes"]:
        source, target, *options = volume.split(":")
        directory = paths.work / f"volume-{source}"
        if not directory.exists():
            # A new named volume is a copy of the image's directory, with its owner and mode.
            run("cp", "-a", f"{image.root}{target}", directory)
        mounts.append(Mount(directory, target, "ro" in options))
    command = image.config.get("Entrypoint", []) + service.get("command", image.config["Cmd"])
    hostname = service.get("hostname", "0123456789ab")
    return Container(image, hostname, hosts[name], service["user"], command, mounts, service.get("environment", {}))


def check(paths: Paths) -> str:
    services = documents(CONFIGS / "container/compose.yaml")[0]["services"]
    image = build_image(paths)
    with network(len(services)) as hosts:
        named_hosts = dict(zip(services, hosts, strict=True))
        containers = {name: create(paths, image, name, services[name], named_hosts) for name in services}
        init = containers.pop("init")
        nodes = list(containers.values())

        def is_healthy(name: str) -> bool:
            return containers[name].attempt(*services[name]["healthcheck"]["test"][1:]).returncode == 0

        def up() -> None:
            init.run(*init.command)
            for node in nodes:
                node.start()
            wait_for("healthy containers", lambda: all(map(is_healthy, containers)))

        def stop(name: str) -> None:
            containers[name].terminate()
            containers[name].expect_clean_exit(int(services[name]["stop_grace_period"].removesuffix("s")))

        with running(nodes):
            up()
            # Clients on the engine's machine reach the published ports as 'localhost'.
            application = add_application(nodes[0].run, "localhost")
            for name, node in containers.items():
                application.port, http_port = (int(port.split(":")[-1]) for port in services[name]["ports"])
                application.log_in(node.host.address)
                expect(http_status(node.host.address, http_port, "/livez") == 200, f"{name} publishes no HTTP port")
            first, *others = containers
            stop(first)
            wait_for("the others to be healthy without the first node", lambda: all(map(is_healthy, others)))
            for name in others:
                stop(name)
            up()
            for node in nodes:
                application.expect_sessions(node.host.address)
    return "the image serves logins as the Compose file runs it, and keeps them over a restart"
