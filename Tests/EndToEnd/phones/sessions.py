"""The trials of scripts/prove phones that count a user's sessions: ghosts, thieves, and a move to Holdfast."""
import contextlib
import http.client
import itertools
import json
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from device import TIMEOUT, App, Network
from harness import Nodes, say


def post(port: int, path: str, members: dict[str, Any], token: str = "") -> Any:
    """Returns the reply's JSON, or a status other than 200."""
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)) as server:
        server.request("POST", path, json.dumps(members), headers)
        reply = server.getresponse()
        return json.load(reply) if reply.status == 200 else reply.status


def login(user: str, device: str = "phone", **members: str) -> str:
    return json.dumps({"user": user, "password": "demo", "device": device, "deviceId": device} | members)


def expect_devices(network: Network, user: str, wanted: list[str], what: str) -> None:
    found = [each["device"] for each in post(network.nodes[0], "/v1/sessions/list", {"subject": user})["sessions"]]
    assert sorted(found) == wanted, f"after {what}, {user} has the sessions {found}"


def lose(app: App, network: Network, action: str) -> None:
    network.is_cut = True
    for _ in range(3):
        assert app.attempt(action) == "later"
    network.is_cut = False


def try_ghosts(app: App, widget: App, tablet: App, network: Network, nodes: Nodes, user: str) -> None:
    def expect_both(what: str) -> None:
        for process in (app, widget, tablet):
            process.do("me")
        expect_devices(network, user, ["phone", "tablet"], what)

    app.device.value = "-"
    tablet.do(login(user, "tablet"))
    lose(app, network, login(user))
    app.do(login(user))
    expect_both("lost logins")
    app.device.value = "-"
    app.do(login(user))
    expect_both("the loss of the storage")

    nodes.crash("n2")
    lose(app, network, login(user, code="123456"))
    app.do(login(user, code="123456"))
    nodes.restart("n2")
    expect_both("lost step-ups and a crash")

    network.late_replies["/login"] = lambda: widget.do(login(user))
    assert app.attempt(login(user)) == "later", "the overtaken login has succeeded"
    expect_both("an overtaken login")
    with ThreadPoolExecutor() as pool:
        for _ in range(10):
            results = list(pool.map(lambda process: process.attempt(login(user)), (app, widget)))
            assert "ok" in results, f"two logins at once: {results}"
            expect_both("two logins at once")
    say(f"ok, {user}: the phone has one session, and the tablet keeps its own")


def try_thieves(owner: App, thief: App, grace: int, length: int) -> None:
    """Tries every order of up to `length` steps after a theft. All orders share the waits for the grace period."""
    steps = [(owner, "refresh"), (thief, "refresh"), (thief, "me")]
    orders = [order for count in range(length + 1) for order in itertools.product(steps, repeat=count)]
    storages = []
    for number, order in enumerate(orders):
        owner.device.value = "-"
        owner.do(login(f"victim {number}"))
        thief.device.value = owner.device.value
        for process, action in order:
            process.do(action, "ok", "logged out: reused")
        storages.append([owner.device.value, thief.device.value])
    time.sleep(grace + 1)
    for storage in storages:
        owner.device.value = storage[0]
        # Until the new id is used, the previous token counts as the retry of a lost refresh.
        for action in ("refresh", "me"):
            owner.do(action, "ok", "logged out: reused")
    time.sleep(grace + 1)
    for _, copy in storages:
        thief.device.value = copy
        thief.do("me", "logged out: reused")
    say(f"ok: the thief is out once the owner uses its next id, in {len(orders)} orders of events")


def try_child(app: App, network: Network) -> None:
    app.do(login("dora"))
    child = post(network.nodes[0], "/v1/sessions", {"subject": "dora", "parent_id": app.device.pair["id"]})
    child = post(network.nodes[0], "/v1/sessions/rotate", {"id": child["id"], "grace": 0})
    for _ in range(3):
        app.do("refresh")
    assert post(network.nodes[0], "/v1/sessions/validate", {"id": child["id"]}) != 404, "a refresh has ended the web view"
    app.do("logout")
    expect_devices(network, "dora", [], "the app's logout")
    say("ok: a web view outlasts refreshes, and ends with the app's session")


def try_move(app: App, network: Network) -> None:
    old = {"oldToken": "old-demo", "device": "phone"}
    app.device.value = "-"
    lose(app, network, json.dumps(old))
    app.do(json.dumps(old))
    app.do("me")
    expect_devices(network, "alice", ["phone"], "a move")
    assert post(network.backend, "/login", old) == 401, "the old token outlives the move"
    say("ok: an installed app moves without a login, although replies are lost")


def try_networks(app: App, network: Network) -> None:
    app.do(login("nina"))
    for address, action in itertools.product(["192.0.2.1", "198.51.100.7"] * 3, ["me", "refresh"]):
        network.address = address
        app.do(action)
    kinds = {each["kind"] for each in post(network.nodes[0], "/v1/sessions/history", {"subject": "nina"})["events"]}
    assert kinds <= {"created", "renewed"}, f"a change of the network causes {kinds}"
    say("ok: two networks are no theft under phones.yaml")
