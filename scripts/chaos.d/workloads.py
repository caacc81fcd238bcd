"""Clients that use a cluster and write down what they saw, one JSON object a line, as Tests/Tools/check-history reads it.

An object is a key, a list, a lock, or a subject with its sessions. It is used by several clients at once, until it has
had enough calls or too many unknown outcomes for its history to be checked; then a new one takes over. At the end each
is read once more.
"""
import binascii
import itertools
import json
import random
import re
import threading
import time

from common import CLUSTER_PORT, STANDALONE_PORT
from resp import Connection, Refused

SECOND = 1_000_000_000
# A client that has no reply by then counts the outcome as unknown, and goes to another node.
TIMEOUT = 4
CALLS_MAX, UNKNOWN_MAX = 400, 4
# The share of requests with a number that are sent again although a reply came.
LOST = 0.05
ALPHABET = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
SLOTS = 16_384


class History:
    def __init__(self, path):
        self.file = open(path, "w", buffering=1 << 16)
        self.lock = threading.Lock()
        self.answered = self.unknown = self.refused = 0
        self.first = time.monotonic_ns()
        # When each write was acknowledged, for each half of the slots: each is a shard group, if there are two.
        self.writes = ([], [])

    def write(self, line):
        with self.lock:
            self.file.write(json.dumps(line) + "\n")

    def add(self, line, slot, is_write):
        self.write(line)
        with self.lock:
            if "returned" not in line:
                self.unknown += 1
                return
            self.answered += 1
            if is_write:
                self.writes[slot * 2 // SLOTS].append(line["returned"])

    def longest_gap(self):
        """The most seconds in which a shard group acknowledged no write."""
        times = [[self.first, *sorted(writes), self.last] for writes in self.writes]
        return max(after - before for each in times for before, after in itertools.pairwise(each)) / SECOND

    def close(self):
        self.file.close()


class Shared:
    """What clients use together. A subclass says with which calls."""

    numbers = itertools.count(1)

    def __init__(self):
        self.number = next(self.numbers)
        self.name = f"{type(self).__name__.lower()}-{self.number}"
        self.slot = binascii.crc_hqx(self.name.encode(), 0) % SLOTS
        self.calls = self.unknown = 0

    @property
    def is_done(self):
        return self.calls >= CALLS_MAX or self.unknown >= UNKNOWN_MAX


class Register(Shared):
    values = itertools.count(1)

    def use(self, client):
        value = next(self.values)
        kind = client.chance.choice(client.register_calls)
        text = self.page(value) if self.number % 2 else value
        words = {
            "get": ["GET", self.name],
            "set": ["SET", self.name, text],
            "set-absent": ["SET", self.name, text, "NX"],
            "swap": ["SET", self.name, text, "GET"],
            "take": ["GETDEL", self.name],
        }[kind]
        call = [kind] if kind in ("get", "take") else [kind, value]
        client.call(self, call, words, lambda reply: self.read(kind, reply), is_write=kind != "get")

    @staticmethod
    def read(kind, reply):
        if kind in ("set", "set-absent"):
            return ["ok"] if reply == "OK" else ["not-stored"]
        if str(reply).startswith("<"):
            page, reply = reply, reply.split()[1]
            assert page == Register.page(int(reply)), "a value is a mixture of two saves"
        return ["value", -1 if reply is None else int(reply)]

    @staticmethod
    def page(value: int) -> str:
        """A value that the log can store as a patch of the previous one."""
        return f"{'<' * (400 + value % 9)} {value} {'>' * (400 + value % 11)}"

    def finish(self, client):
        client.call(self, ["get"], ["GET", self.name], lambda reply: self.read("get", reply), is_write=False)


class Session(Shared):
    """A session that lives for the whole run, to keep something in it."""

    def __init__(self):
        super().__init__()
        self.id = None
        self.creating = threading.Lock()

    def log_in(self, client):
        with self.creating:
            if self.id is None:
                client.connect()
                reply = client.ask("SESSION", "CREATE", self.name, "IDLE", 0)
                self.id = reply[reply.index("id") + 1]
        return self.id


class List(Session):
    """Values are appended by reading, and writing if no other client has written."""

    def use(self, client):
        version, values = self.read(client)
        if client.chance.random() < 0.2 or version is None:
            return
        value = next(Register.values)
        request = next(client.requests)
        text = ",".join(map(str, [*values, value]))
        words = ["SESSION", "SET", self.id, "IFVERSION", version, "REQ", request, "values", text]
        client.call(self, ["append", value], words, lambda _: ["appended"], refused=["refused"], is_repeated=True)

    def read(self, client):
        words = ["SESSION", "VALIDATE", self.log_in(client), "NOTOUCH", "GET", "values"]
        seen = []

        def read(reply):
            fields = dict(zip(reply[::2], reply[1::2]))
            if fields["status"] != "valid":
                raise AssertionError(f"the session of {self.name} is {fields['status']}")
            text = dict(zip(fields["fields"][::2], fields["fields"][1::2])).get("values")
            seen.extend([fields["version"], [int(value) for value in (text or "").split(",") if value]])
            return ["list", *seen[1]]

        client.call(self, ["read"], words, read, is_write=False)
        return seen or (None, None)

    finish = read


class Lock(Session):
    def use(self, client):
        lease = client.chance.choice([200, 1_000])
        words = ["SESSION", "LOCK", self.log_in(client), lease, "REQ", next(client.requests)]
        reply = client.call(
            self, ["lock", lease * SECOND // 1000], words, lambda fence: ["granted", fence] if fence else ["held"],
            is_repeated=True,
        )
        if reply and reply[0] == "granted" and client.chance.random() < 0.8:
            time.sleep(client.chance.uniform(0, 0.02))
            words = ["SESSION", "UNLOCK", self.id, reply[1]]
            client.call(self, ["unlock", reply[1]], words, lambda done: ["unlocked", done])

    def finish(self, client):
        pass


class Subject(Shared):
    """Several clients log one user in and out, use and exchange the ids, and look at all of them."""

    def __init__(self):
        super().__init__()
        # No cap, or at most so many sessions: further logins are refused (1), or the oldest session ends (2).
        self.cap = [(0, 0), (1, 3), (2, 3)][self.number % 3]
        self.ids = []
        self.handles = {}
        self.versions = {}

    @property
    def is_done(self):
        return super().is_done or len(self.ids) >= 16

    def mint(self, chance):
        """The number of a new id: clients choose ids, so that a login can be repeated."""
        text = bytes(chance.choice(ALPHABET[:26]) for _ in range(19))
        text += ending(text, self.slot) + b"."
        text += bytes(chance.choice(ALPHABET) for _ in range(43))
        text += ending(text, self.slot)
        self.ids.append(text.decode())
        self.handles[text[:22].decode()] = len(self.ids) - 1
        return len(self.ids) - 1

    def use(self, client):
        if not self.ids or client.chance.random() < 0.1:
            return self.create(client)
        # Mostly the newest ones, since the others have ended.
        which = max(0, len(self.ids) - 1 - int(client.chance.expovariate(0.5)))
        kinds = ["use"] * 6 + ["look", "look", "set", "set", "take", "renew", "rotate", "list", "revoke", "revoke_all"]
        kind = client.chance.choice(kinds)
        if kind in ("use", "look"):
            return self.validate(client, which, kind)
        getattr(self, kind)(client, which)

    def create(self, client):
        which = self.mint(client.chance)
        idle, life = client.chance.choice([(0, 4), (2, 60), (1_800, 43_200)])
        way, most = self.cap
        words = ["SESSION", "CREATE", self.name, "ID", self.ids[which], "IDLE", idle, "TTL", life]
        if way:
            words += ["MAX", most, "REJECT" if way == 1 else "EVICT"]

        def read(reply):
            # How many sessions gave way is not in the reply.
            return None if way == 2 else ["created", reply[reply.index("created-at") + 1]]

        call = ["create", which, idle * SECOND, life * SECOND, way, most]
        errors = {"LIMIT": ["limit"], "CONFLICT.*revoked": ["revoked"], "CONFLICT.*expired": ["expired"]}
        for _ in range(2):
            if client.call(self, call, words, read, errors=errors) != ["unknown outcome"]:
                break

    def validate(self, client, which, kind):
        words = ["SESSION", "VALIDATE", self.ids[which]] + (["NOTOUCH"] if kind == "look" else [])

        def read(reply):
            if "version" in reply:
                self.versions[which] = reply[reply.index("version") + 1]
            return self.status(reply) or ["valid"]

        client.call(self, [kind, which], words, read, is_write=False)

    @staticmethod
    def status(reply):
        status = reply[reply.index("status") + 1] if "status" in reply else "valid"
        return None if status == "valid" else [status]

    def renew(self, client, which):
        life = client.chance.choice([None, 4, 60])
        words = ["SESSION", "RENEW", self.ids[which]] + ([] if life is None else ["TTL", life])
        call = ["renew", which, -1 if life is None else life * SECOND]
        client.call(self, call, words, lambda reply: self.status(reply) or ["renewed"])

    def rotate(self, client, which):
        new, grace = self.mint(client.chance), client.chance.choice([1, 30])
        words = ["SESSION", "ROTATE", self.ids[which], "ID", self.ids[new], "GRACE", grace]

        def read(reply):
            return self.status(reply) or ["rotated", self.handles[reply[reply.index("id") + 1][:22]]]

        client.call(self, ["rotate", which, new, grace * SECOND], words, read)

    def revoke(self, client, which):
        client.call(self, ["revoke", which], ["SESSION", "REVOKE", self.ids[which]], lambda count: ["count", count])

    def revoke_all(self, client, which):
        kept = client.chance.choice([None, which])
        words = ["SESSION", "REVOKEALL", self.name] + ([] if kept is None else ["EXCEPT", self.ids[kept]])
        client.call(self, ["revoke-all", -1 if kept is None else kept], words, lambda count: ["count", count])

    def list(self, client, _=None):
        def read(reply):
            return ["list", *(self.handles[each[each.index("handle") + 1]] for each in reply)]

        client.call(self, ["list"], ["SESSION", "LIST", self.name], read, is_write=False)

    def set(self, client, which):
        request, version = next(client.requests), self.versions.get(which)
        words = ["SESSION", "SET", self.ids[which]] + (["IFVERSION", version] if version else [])
        words += ["REQ", request, "field", request]

        def read(version):
            # Null: the session has ended, and the reply does not say how.
            return None if version is None else ["version", version]

        call = ["set", which, request, version or -1]
        errors = {r"CONFLICT.*version (\d+)": ["conflict"]}
        client.call(self, call, words, read, errors=errors, is_repeated=True)

    def take(self, client, which):
        request = next(client.requests)
        words = ["SESSION", "TAKE", self.ids[which], "REQ", request, "field"]
        client.call(self, ["take", which, request], words, lambda value: value and ["field", int(value)])

    def finish(self, client):
        for which in range(len(self.ids)):
            self.validate(client, which, "look")
        self.list(client)


# Of each slot, the first three characters whose checksum leads there.
ENDINGS = {}
for triple in itertools.product(ALPHABET, repeat=3):
    ENDINGS.setdefault(binascii.crc_hqx(bytes(triple), 0) % SLOTS, bytes(triple))


def ending(text, slot):
    """Three characters that bring a text to a slot, as Sources/Core/HoldfastWire/RoutingCharacters.swift finds them."""
    return ENDINGS[(binascii.crc_hqx(text + b"\0\0\0", 0) ^ slot) % SLOTS]


class Client(threading.Thread):
    """Uses the objects of one kind, through any node."""

    requests = itertools.count(1)
    register_calls = ("get", "get", "set", "set", "set-absent", "swap", "take")
    # Of a request that can be repeated.
    attempts = 3

    def __init__(self, number, kind, objects, cluster, history):
        super().__init__(daemon=True)
        self.number, self.kind, self.objects = number, kind, objects
        self.cluster, self.history = cluster, history
        self.chance = random.Random(cluster.chance.random())
        self.connection = None
        self.stopping = threading.Event()
        self.fault = None

    def run(self):
        try:
            while not self.stopping.wait(self.cluster.client_pause):
                place = self.chance.randrange(len(self.objects[self.kind]))
                shared = self.objects[self.kind][place]
                if shared.is_done:
                    shared = self.objects[self.kind][place] = self.kind()
                    self.objects["all"].append(shared)
                self.attempt(shared.use)
        except Exception as error:
            self.fault = f"a client failed: {error!r}"
        self.disconnect()

    def attempt(self, use):
        """Whether it came to a reply."""
        try:
            use(self)
            return True
        except OSError:
            # Nothing was sent, or it does not matter what became of it.
            self.disconnect()
            time.sleep(0.05)
            return False

    def connect(self, host=None, port=None):
        self.disconnect()
        if not host and (ports := self.cluster.proxy_ports):
            host, port = "127.0.0.1", self.chance.choice(ports)
        host = host or self.chance.choice(self.cluster.members).host
        port = port or self.chance.choice([CLUSTER_PORT, STANDALONE_PORT])
        self.connection = Connection(port, host, TIMEOUT)

    def disconnect(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def ask(self, *words):
        """Asks the node that it is connected to, and goes where that one points to."""
        if isinstance(words[0], list):
            try:
                return self.connection.ask_all([["MULTI"], *words, ["EXEC"]])[-1]
            except Refused:
                # Other replies may still follow.
                self.disconnect()
                raise
        for _ in range(5):
            try:
                return self.connection.ask(*words)
            except Refused as error:
                moved = re.match(r"MOVED \d+ (.+):(\d+)$", str(error))
                if not moved:
                    raise
            try:
                self.connect(moved[1], int(moved[2]))
            except OSError:
                break
        raise Refused("UNAVAILABLE the leader cannot be reached; nothing was done")

    def call(self, shared, call, words, read, is_write=True, errors=None, refused=None, is_repeated=False):
        """Makes a call and writes down what came of it. `errors` has the replies that some errors are; `refused` is the
        reply if nothing was done. A request with a number can be repeated. Returns the reply."""
        shared.calls += 1
        line = {"object": shared.name, "client": self.number, "called": time.monotonic_ns(), "call": call}
        reply = ["unknown outcome"]
        for attempt in range(self.attempts if is_repeated else 1):
            try:
                if self.connection is None or self.chance.random() < 0.01:
                    self.connect()
            except OSError:
                if attempt == 0:
                    raise
                continue
            try:
                reply = read(self.ask(*words))
                if is_repeated and attempt == 0 and self.attempts > 1 and self.chance.random() < LOST:
                    raise ConnectionError("as if the connection was lost before the reply")
                line["returned"] = time.monotonic_ns()
                break
            except Refused as error:
                text = str(error)
                known = next((each for each in (errors or {}).items() if re.match(each[0], text)), None)
                if known:
                    reply = known[1] + [int(number) for number in re.match(known[0], text).groups()]
                    line["returned"] = time.monotonic_ns()
                    break
                if text.startswith("ERR"):
                    raise AssertionError(f"{words[:2]}: {text}") from error
                is_certain = "nothing was done" in text or text.startswith(("CONFLICT", "TRYAGAIN"))
                if is_certain and attempt == 0:
                    self.history.refused += 1
                    if refused is None:
                        return None
                    reply = refused
                    line["returned"] = time.monotonic_ns()
                    break
            except OSError:
                self.disconnect()
        if "returned" not in line:
            shared.unknown += 1
            if not is_write and call[0] != "use":
                return None
        elif reply is not None:
            line["reply"] = reply
        self.history.add(line, shared.slot, is_write)
        return reply
