"""Stands in for CoreDNS at 10.77.0.1: the addresses of Services and their pods, with a cache of five seconds."""
import json
import socket
import struct
import subprocess
import threading
import time
from typing import Any

CACHE_SECONDS = 5
# By the uid of the object that gives them.
records: dict[str, dict[str, str]] = {}


def addresses(item: Any) -> dict[str, str]:
    metadata = item["metadata"]
    domain = f"{metadata['namespace']}.svc.cluster.local"
    if "spec" in item:
        return {f"{metadata['name']}.{domain}": item["spec"]["clusterIP"]} if item["spec"]["clusterIP"] != "None" else {}
    service = f"{metadata['labels']['kubernetes.io/service-name']}.{domain}"
    ready = [each for each in item.get("endpoints") or [] if each["conditions"]["ready"]]
    names = {f"{each['hostname']}.{service}": each["addresses"][0] for each in ready if "hostname" in each}
    if ready and "service.kubernetes.io/headless" in metadata["labels"]:
        names[service] = ready[0]["addresses"][0]
    return names


def watch(kind: str) -> None:
    command = ["kubectl", "get", kind, "--all-namespaces", "--watch", "--output-watch-events", "-o", "jsonpath={@}{'\\n'}"]
    # The server ends a watch after half an hour.
    while True:
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            for event in map(json.loads, process.stdout or []):
                records[event["object"]["metadata"]["uid"]] = {} if event["type"] == "DELETED" else addresses(event["object"])


def main() -> None:
    for kind in "services", "endpointslices":
        threading.Thread(target=watch, args=[kind], daemon=True).start()
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("10.77.0.1", 53))
    cache: dict[str, tuple[float, str | None]] = {}
    while True:
        query, peer = server.recvfrom(512)
        end, labels = 12, []
        while query[end]:
            labels.append(query[end + 1:end + 1 + query[end]].decode())
            end += query[end] + 1
        name = ".".join(labels)
        if cache.get(name, (0, None))[0] < time.monotonic():
            found = next((each[name] for each in list(records.values()) if name in each), None)
            cache[name] = time.monotonic() + CACHE_SECONDS, found
        address, answer = cache[name][1], b""
        if address and query[end + 1:end + 3] == b"\0\1":
            answer = struct.pack(">3HIH", 0xc00c, 1, 1, CACHE_SECONDS, 4) + socket.inet_aton(address)
        header = struct.pack(">5H", 0x8580 if address else 0x8583, 1, bool(answer), 0, 0)
        server.sendto(query[:2] + header + query[12:end + 5] + answer, peer)


if __name__ == "__main__":
    main()
