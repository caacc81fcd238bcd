"""The trials of scripts/prove phones, whose header describes them."""
import argparse
import contextlib
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from device import TIMEOUT, App, Device, Network
from guide import try_guide
from harness import NODES, ROOT, Nodes, configuration, free_ports, is_listening, say, wait_until
from sessions import expect_devices, login, lose, post, try_child, try_ghosts, try_move, try_networks, try_thieves

EXAMPLES = ROOT / "docs/examples/Phones"
DEFAULT_GRACE = 30


def build_app(work: pathlib.Path) -> None:
    """Builds without the package, so the library can use no other module of it, and no system library."""
    library = ["-module-name", "HoldfastTokens", "-emit-module", "-emit-library", "-static"]
    for arguments in ([*library, *ROOT.glob("Sources/Clients/HoldfastTokens/*.swift")],
                      ["-I.", "-L.", "-lHoldfastTokens", "-o", "app", ROOT / "Tests/EndToEnd/phones/main.swift"]):
        subprocess.run(["swiftc", "-swift-version", "6", "-wmo", *map(str, arguments)], cwd=work, check=True)


def start_servers(work: pathlib.Path, stack: contextlib.ExitStack) -> tuple[Nodes, Network]:
    public, *free = free_ports(1 + 4 * len(NODES))
    network = stack.enter_context(Network(public, [free.pop() for _ in NODES]))
    threading.Thread(target=network.serve_forever, daemon=True).start()
    gateway = f"gateway: {{trusted-proxies: [127.0.0.1], public-url: 'http://127.0.0.1:{public}', oauth: standard}}"
    ports = [(free.pop(), free.pop(), free.pop(), port) for port in network.nodes]
    nodes = Nodes(work, configuration(f"groups: 2\n{gateway}", ports))
    stack.callback(nodes.stop)
    nodes.start()
    network.backend = start_backend(network.nodes, stack)
    return nodes, network


def start_backend(nodes: list[int], stack: contextlib.ExitStack, policy: str = "default") -> int:
    (port,) = free_ports(1)
    urls = ",".join(f"http://127.0.0.1:{node}" for node in nodes)
    settings = {"PORT": str(port), "SESSION_POLICY": policy, "HOLDFAST_URLS": urls}
    server = subprocess.Popen(
        [sys.executable, EXAMPLES / "backend.py"], env=settings, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    stack.callback(server.kill)
    wait_until(lambda: is_listening(port), "the backend does not listen")
    return port


def pause(phones: list[list[App]], network: Network, kind: str, grace: int) -> None:
    """Stops a process of each phone. The other one continues, is stopped too ("both"), or gets no replies ("cut")."""
    stopped = [app for apps in phones for app in random.sample(apps, 2 if kind == "both" else 1)]
    for app in stopped:
        time.sleep(random.uniform(0, 0.03))
        app.send_signal(signal.SIGSTOP)
    network.is_cut = kind == "cut"
    time.sleep(random.uniform(0, 0.05) if kind == "brief" else grace + random.uniform(0.1, 0.3))
    network.is_cut = False
    for app in random.sample(stopped, len(stopped)):
        app.send_signal(signal.SIGCONT)
        time.sleep(random.uniform(0, 0.03))


def try_pauses(phones: list[list[App]], nodes: Nodes, network: Network, count: int, grace: int, is_short: bool) -> None:
    finished = threading.Event()

    def run(app: App) -> None:
        while not finished.is_set():
            app.do(random.choice(["refresh", "refresh", "me"]))

    def crash(node: str) -> None:
        nodes.crash(node)
        time.sleep(2)
        nodes.restart(node)

    for app, _ in phones:
        app.do(login("paul", app.device.name))
        app.device.tokens.clear()
    network.counts.clear()
    kinds = ["brief", "long", "brief", "cut"] + ([] if is_short else ["brief"] * 10 + ["both"])
    devices, pauses, crashes = [apps[0].device for apps in phones], 0, 0
    pool = ThreadPoolExecutor(max_workers=8)
    network.is_lossy = True
    jobs = [pool.submit(run, app) for apps in phones for app in apps]
    while (stored := min(len(device.tokens) for device in devices)) <= count or pauses < len(kinds):
        pause(phones, network, "brief" if is_short and pauses >= len(kinds) else kinds[pauses % len(kinds)], grace)
        pauses += 1
        if pauses % 100 == 0:
            say(f"{stored} of {count} pairs are stored")
        if not is_short and crashes < len(NODES) and stored > count * (crashes + 1) / 4:
            jobs.append(pool.submit(crash, NODES[crashes]))
            crashes += 1
        for job in jobs:
            if job.done():
                job.result()
        assert all(time.monotonic() < device.changed_at + TIMEOUT for device in devices), "a phone stores no pairs"
    finished.set()
    for job in jobs:
        job.result(2 * TIMEOUT)
    network.is_lossy = False
    for device in devices:
        counts = network.counts[device.name]
        say(f"{device.name}: {len(device.tokens)} refreshes, {pauses} pauses, {crashes} crashes; {dict(counts)}")
        for event in ["lost"] if is_short or grace == DEFAULT_GRACE else ["lost", "pair_pending", "token_outdated"]:
            assert counts[event], f"the trial has not caused {event}; run more refreshes"
    expect_devices(network, "paul", ["dpop", "plain"], "the pauses")
    say(f"ok: no phone was logged out, with a grace period of {grace} s")


def try_endings(app: App, widget: App, network: Network, start: Callable[[Device], App]) -> None:
    thief = start(Device(app.device.name))
    app.do(login("eve"))
    thief.device.value = app.device.value
    app.do("payments", 'Bearer error="insufficient_user_authentication", acr_values="2"')
    lose(app, network, login("eve", code="123456"))
    widget.do("me")
    app.do(login("eve", code="123456"))
    widget.do("payments")

    weak, strong = thief.device.value, app.device.value
    app.do("logout")
    widget.do("me", "logged out: logout")
    for copy in (weak, strong):
        thief.device.value = copy
        thief.do("me", "logged out: revoked")

    app.do(login("eve"))
    thief.device.value = app.device.value
    if app.device.name == "dpop":
        thief.do("refresh", "logged out: mismatch")
        app.do("refresh")
    else:
        thief.do("refresh")
        thief.do("refresh")
        for process in (app, widget, thief):
            process.do("me", "logged out: reused")
    say(f"ok, {app.device.name}: a step-up, a logout and a copied token")


def try_logouts(app: App, widget: App, network: Network) -> None:
    def expect_logout(what: str) -> None:
        app.do("me", "logged out: logout")
        expect_devices(network, "bob", [], what)
        say(f"ok: the logout holds after {what}")

    app.do(login("bob"))
    network.delays["/login"] = lambda: widget.do("logout")
    app.do(login("bob", code="123456"), "logged out: logout")
    expect_logout("a late step-up")
    for status in (200, 307):
        app.do(login("bob"))
        network.pages = {"/auth/revoke": status, "/moved": 200}
        app.do("logout")
        assert "/moved" in network.pages, "the phone has followed a redirect"
        expect_logout(f"a web page with the status {status}")


def try_password(network: Network, stack: contextlib.ExitStack) -> None:
    """Changes the password while the CREATE of a login is on its way."""
    port = start_backend([network.server_port], stack)
    old = {"user": "carol", "password": "demo"}
    token = post(port, "/login", old)["access_token"]
    assert post(port, "/password", {"password": "wrong", "newPassword": "new"}, token) == 403
    network.delays["/v1/sessions"] = lambda: post(port, "/password", old | {"newPassword": "new"}, token)
    assert post(port, "/login", old) == 401, "a login has outlived its password"
    expect_devices(network, "carol", [], "a change of the password")
    assert post(port, "/login", old | {"password": "new"})["access_token"]
    say("ok: a change of the password ends a login in flight")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/prove phones")
    parser.add_argument("--refreshes", type=int)
    parser.add_argument("--short", action="store_true")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=".build-phones-", dir=ROOT)))
        try_guide(work)
        build_app(work)
        nodes, network = start_servers(work, stack)

        def start(device: Device) -> App:
            app = App(work / "app", f"http://127.0.0.1:{network.server_port}", device)
            stack.callback(app.kill)
            return app

        phones = [[start(device), start(device)] for device in (Device("plain"), Device("dpop"))]
        for app, widget in phones:
            try_endings(app, widget, network, start)
        (app, widget), other = phones[0], start(Device("plain"))
        try_ghosts(app, widget, other, network, nodes, "unlimited")
        try_child(app, network)
        try_move(app, network)
        try_logouts(app, widget, network)
        try_password(network, stack)
        if not options.short:
            try_thieves(app, other, DEFAULT_GRACE, 4)
            try_pauses(phones, nodes, network, 100, DEFAULT_GRACE, False)
        nodes.tool("policy set default --grace 1")
        if options.short:
            try_thieves(app, other, 1, 2)
        try_pauses(phones, nodes, network, options.refreshes or (15 if options.short else 10_000), 1, options.short)
        nodes.tool("policy set default --max-evict 2")
        try_ghosts(app, widget, other, network, nodes, "limited")
        nodes.tool("apply", ROOT / "docs/examples/phones.yaml")
        network.backend = start_backend(network.nodes, stack, "mobile")
        try_networks(app, network)


if __name__ == "__main__":
    main()
