"""The cluster of scripts/prove sockets, and the trials of SESSION ALIVE that need no WebSocket."""
import base64
import contextlib
import http.client
import json
import pathlib
import time
import uuid
from typing import Any

from harness import PORT_KINDS, Nodes, configuration, free_ports, say
from resp import Connection, Refused, fields

NODES = ("n1", "n2", "n3", "n4")


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise AssertionError(f"{what}: expected {wanted!r:.300}, found {found!r:.300}")


class Client(Connection):
    """Returns an error as its first word, because it may be one entry of a list."""

    last_error = ""

    def read(self) -> Any:
        try:
            return super().read()
        except Refused as error:
            Client.last_error = str(error)
            return str(error).split()[0]


class Store(Nodes):
    def __init__(self, work: pathlib.Path) -> None:
        self.spare_port, *free = free_ports(1 + 4 * len(NODES))
        self.ports = {node: {kind: free.pop() for kind in PORT_KINDS} for node in NODES}
        self.passwords: dict[str, str] = {}
        super().__init__(work, configuration("groups: 4\nreplicas: 3", [ports.values() for ports in self.ports.values()]))

    def add_user(self, role: str) -> None:
        # A generated password: an unoptimized node needs seconds to check a chosen one.
        self.passwords[role] = json.loads(self.tool("users", "add", role, "--role", role, "--json"))["password"]
        (self.work / role).write_text(self.passwords[role])

    def end_policy(self) -> None:
        self.add_user("operator")
        self.tool("policy", "end", "default", "--user", "operator", "--password-file", str(self.work / "operator"))

    def set_up(self) -> None:
        self.start()
        # Under this rule, a check with the handshake's id would end a rotated session.
        self.tool("policy", "set", "default", "--reuse", "end")
        self.add_user("app")
        self.add_user("check")

    def explain_failure(self) -> None:
        say(f"the last error reply: {Client.last_error}")
        for log in sorted(self.work.glob("logs/*")):
            say("\n".join([f"the end of {log.name}:", *log.read_text().splitlines()[-15:]]))

    def ask(self, commands: list[list[str]], node: str = "", port: str = "standalone", user: str = "app") -> list[Any]:
        """Sends subcommands of SESSION."""
        with contextlib.closing(Client(self.ports[node or min(self.children)][port])) as client:
            expect(client.ask("AUTH", user, self.passwords[user]), "OK", "a login")
            return [reply for first in range(0, len(commands), 100)
                    for reply in client.ask_all([["SESSION", *words] for words in commands[first:first + 100]])]

    def issue(self, commands: list[list[str]]) -> list[dict[str, Any]]:
        """Sends subcommands that must return new ids. Repeats those that meet an election, as a backend would."""
        commands = [words if words[0] == "REFRESH" else [*words, "REQ", str(uuid.uuid4())] for words in commands]
        replies = self.ask(commands)
        for index, reply in enumerate(replies):
            if reply == "UNAVAILABLE":
                say(f"repeating {commands[index][0]} after: {Client.last_error}")
                (replies[index],) = self.ask([commands[index]])
        expect([reply for reply in replies if "id" not in reply], [], f"failures of {commands[0][0]}")
        return [fields(reply) for reply in replies]

    def post(self, user: str, **members: object) -> Any:
        login = base64.b64encode(f"{user}:{self.passwords[user]}".encode()).decode()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports["n1"]["http"], timeout=60)) as client:
            headers = {"Content-Type": "application/json", "Authorization": f"Basic {login}"}
            client.request("POST", "/v1/sessions/alive", json.dumps(members), headers)
            return json.load(client.getresponse())


def sample(store: Store) -> tuple[list[str], list[Any]]:
    """Returns handles of all groups, and their entries. A touch of each is due."""
    sessions = store.issue([["CREATE", f"sample-{number}", "IDLE", "48"] for number in range(16)])
    time.sleep(48 / 16)
    return [each["handle"] for each in sessions], [["handle", each["handle"], "logged-in-at", each["created-at"]]
                                                   for each in sessions]


def try_ports(store: Store) -> None:
    handles, entries = sample(store)
    store.ask([["REVOKE", handles[0], "HANDLE"]])
    entries[0] = None
    commands = [["ALIVE", *handles], ["ALIVE", "TOUCH", *handles], ["ALIVE", *handles], ["ALIVE", "x"]]
    for node in NODES:
        for port in ("cluster", "standalone"):
            for user, touched in (("app", entries), ("check", "NOPERM")):
                expect(store.ask(commands, node, port, user), [entries, touched, entries, "ERR"], f"{user} at {node}, {port}")
    for (listed,) in store.ask([["LIST", f"sample-{number}"] for number in range(1, 16)]):
        expect(fields(listed)["last-used-at"] > fields(listed)["created-at"], True, "a use after TOUCH")
    found = store.post("check", handles=handles * 256)["sessions"]
    expect([entry["status"] for entry in found], (["ended"] + ["alive"] * 15) * 256, "4,096 handles over HTTP")
    expect(store.post("check", handles=handles, touch=True).get("status"), 403, "a touch by check over HTTP")
    say("ok: every node, port and role")


def time_request(store: Store, handles: list[str]) -> None:
    """Reports the time until the reply begins, which is more than any turn of the request takes."""
    with contextlib.closing(Client(store.ports["n1"]["standalone"])) as client:
        client.ask("AUTH", "check", store.passwords["check"])
        request, times = client.encode(["SESSION", "ALIVE", *handles]), []
        for _ in range(5):
            start = time.monotonic()
            client.socket.sendall(request)
            client.file.peek(1)
            times.append(time.monotonic() - start)
            expect([entry[1] for entry in client.read()], handles, "the handles of a reply")
    say(f"ok: a request with {len(handles)} handles takes {1000 * sorted(times)[2]:.1f} ms (median)")
