"""One round: new connections to both servers, an empty database, random steps, and a comparison of the data and the events."""
import collections
import contextlib
import hashlib

import commands
from commands import Command
from differences import flat, is_equal, is_queued_alike, is_read_only_alike, items, leaves, shape, subscription_replies
from resp import Reply, TypedConnection
from servers import NODES, REDIS

STEPS = 60


class Difference(Exception):
    def __init__(self, command: Command, expected: object, actual: object) -> None:
        super().__init__(f"{show(command)}\n  redis-server: {expected!r:.1500}\n  Holdfast:     {actual!r:.1500}")
        self.kind = command[0].upper(), repr(expected)[:24] if repr(expected)[0] == "-" else repr(actual)[:24]


def show(command: Command) -> str:
    return " ".join(word.decode() if word.isalnum() else repr(word)[1:] for word in command)[:400]


class Round:
    def __init__(self, generator: commands.Generator, sent: collections.Counter[bytes], stack: contextlib.ExitStack) -> None:
        self.generator, self.random, self.sent, self.stack = generator, generator.random, sent, stack
        self.history: list[str] = []
        self.nodes = self.random.sample(NODES, 3)
        self.database = b"0" if generator.tag else self.random.choice([b"0", b"0", b"1", b"7", b"15"])
        self.clients: dict[str, tuple[TypedConnection, TypedConnection]] = {}

    def run(self) -> None:
        # PUBLISH and PUBSUB count the subscribers of one node, so the subscriber shares the node of the first client.
        for name, node in ("first", 0), ("second", 1), ("subscriber", 0), ("events", 2):
            self.connect(name, self.nodes[node])
        self.check("first", [b"FLUSHALL"])
        self.check("events", [b"PSUBSCRIBE", b"__keyevent@%s__:*" % self.database])
        self.compare_events(ignore=True)
        steps = {
            self.plain: 20, self.transaction: 5, self.script: 6, self.choice: 2, self.scan: 2, self.database_command: 1,
            self.subscription: 2, self.publish: 1, self.script_cache: 1, self.overflow: 0.5, self.expiry: 0.2,
        }
        for step in self.random.choices(list(steps), list(steps.values()), k=STEPS):
            step()
        for key in self.generator.keys:
            read = {b"hash": b"HGETALL", b"set": b"SMEMBERS"}.get(self.clients["first"][0].ask(b"TYPE", key).value, b"GET")
            self.check("second", [read, key], [b"PEXPIRETIME", key])
        self.compare_events()

    def connect(self, name: str, port: int) -> None:
        self.clients[name] = (
            self.stack.enter_context(contextlib.closing(TypedConnection(REDIS))),
            self.stack.enter_context(contextlib.closing(TypedConnection(port))),
        )
        version = self.random.choice([b"2", b"3"])
        self.history.append(f"{name}: connects to {port} with RESP{version.decode()}")
        for connection in self.clients[name]:
            connection.ask(b"HELLO", version)
        self.check(name, [b"SELECT", self.database])

    def send(self, client: str, *pipeline: Command) -> None:
        self.history += [f"{client}: {show(command)}" for command in pipeline]
        self.sent.update(command[0].upper() for command in pipeline)
        for connection in self.clients[client]:
            connection.send(*pipeline)

    def read(self, client: str) -> tuple[Reply, Reply]:
        redis, holdfast = self.clients[client]
        return redis.read(), holdfast.read()

    def check(self, client: str, *pipeline: Command) -> Reply:
        """Sends the commands at once, compares their replies, and returns the last."""
        self.send(client, *pipeline)
        for command in pipeline:
            expected, actual = self.read(client)
            self.expect(command, expected, actual)
        return expected

    @staticmethod
    def expect(command: Command, expected: Reply, actual: Reply) -> None:
        is_call = command[1:2] in ([commands.CALL], [commands.PCALL])
        if not is_equal(command[4:] if is_call else command, expected, actual):
            raise Difference(command, expected, actual)

    def any_client(self) -> str:
        return self.random.choice(["first", "second"])

    def plain(self) -> None:
        self.check(self.any_client(), *(self.generator.command(commands.PLAIN) for _ in range(self.random.randint(1, 8))))

    def overflow(self) -> None:
        make = self.generator.command
        store, change = self.random.choice(list(commands.OVERFLOWS.items()))
        self.check(self.any_client(), make(store, damage=0), make(change), make(change), make("DEL <own>", damage=0))

    def database_command(self) -> None:
        client = self.any_client()
        self.check(client, self.generator.command(commands.FLUSHES if self.generator.chance(0.25) else commands.WHOLE_DATABASE))
        other = self.generator.command("SELECT 2|16|-1|x|<nothing>", damage=0.2)
        self.check(client, other, self.generator.command("EXISTS <key>; DBSIZE"), [b"SELECT", self.database])
        self.check(client, self.generator.command("EXEC; DISCARD; UNWATCH; NOSUCH a|b*"))

    def transaction(self) -> None:
        make, chance = self.generator.command, self.generator.chance
        client, other = self.random.sample(["first", "second"], 2)
        if chance(0.5):
            self.check(client, make("WATCH <key> <key>*"))
            self.check(self.random.choice([client, other, other]), make(commands.PLAIN))
            if chance(0.1):
                self.check(client, [b"UNWATCH"])
        body = [
            self.script_call() if chance(0.1) else make("MULTI; WATCH <key>; UNWATCH; NOSUCH" if chance(0.04) else commands.PLAIN)
            for _ in range(self.random.randint(0, 5))
        ]
        body = list(filter(is_queued_alike, body))
        self.check(client, [b"MULTI"])
        self.send(client, *body)
        queued = []
        for command in body:
            expected, actual = self.read(client)
            self.expect(command, expected, actual)
            queued += [command] if expected.value == b"QUEUED" else []
        if chance(0.1):
            self.check(client, [b"DISCARD"])
            return
        self.send(client, [b"EXEC"])
        expected, actual = self.read(client)
        if expected.is_list and actual.is_list and len(expected.value) == len(actual.value):
            for command, left, right in zip(queued, expected.value, actual.value, strict=True):
                self.expect(command, left, right)
        else:
            self.expect([b"EXEC"], expected, actual)

    def script_call(self) -> Command:
        make = self.generator.command
        name = b"EVAL_RO" if self.generator.chance(0.1) else b"EVAL"
        if self.generator.chance(0.5):
            source = self.random.choice([*commands.SCRIPTS, commands.BROKEN])
            return [name, source, *make("2 <key> <key> <value> <value>", damage=0)]
        if self.generator.chance(0.1):
            return [name, b"return #KEYS", *make("<integer> <key>*", damage=0)]
        command = make(commands.PLAIN)
        name = name if is_read_only_alike(command) else b"EVAL"
        # In a spread database the declared key chooses the slot.
        return [name, self.random.choice([commands.CALL, commands.PCALL]), *make("1 <key>", damage=0), *command]

    def script(self) -> None:
        self.check(self.any_client(), self.script_call())

    def script_cache(self) -> None:
        source = self.random.choice([*commands.SCRIPTS, commands.BROKEN])
        digest = hashlib.sha1(source).hexdigest().encode()
        call = self.generator.command("2 <key> <key> <value> <value>", damage=0)
        self.check("first", [b"SCRIPT", b"LOAD", source])
        self.check("second", [b"SCRIPT", b"EXISTS", digest, b"0" * 40], [b"EVALSHA", digest, *call])
        self.check("second", [b"EVALSHA_RO", digest.upper(), *call], self.generator.command("EVALSHA <value> 0; SCRIPT LOAD"))
        if self.generator.chance(0.2):
            self.check("first", self.generator.command("SCRIPT FLUSH SYNC|ASYNC?", damage=0), [b"EVALSHA", digest, *call])

    def choice(self) -> None:
        client, command = self.any_client(), self.generator.command(commands.RANDOM)
        name, redis = command[0].upper(), self.clients[client][0]
        listing = {b"RANDOMKEY": [b"KEYS", b"*"], b"HRANDFIELD": [b"HGETALL", *command[1:2]]}.get(name)
        candidates = leaves(redis.ask(*listing or [b"SMEMBERS", *command[1:2]]))
        self.send(client, command)
        expected, actual = self.read(client)
        chosen = leaves(actual)
        may_repeat = b"WITHVALUES" in command or command[-1].startswith(b"-")
        is_possible = set(chosen) <= set(candidates) and (may_repeat or len(set(chosen)) == len(chosen))
        if shape(flat(expected)) != shape(actual) or not is_possible:
            raise Difference(command, expected, actual)
        if name == b"SPOP" and set(chosen) != set(leaves(expected)):
            # Makes redis-server follow Holdfast's choice.
            redis.ask(b"SADD", command[1], *leaves(expected))
            redis.ask(b"SREM", command[1], *chosen)

    def scan(self) -> None:
        """Cursors and page sizes are each server's own, so this compares whole iterations."""
        client, command = self.any_client(), self.generator.command(commands.SCANS)
        name = command[0].upper()
        self.send(client, command)
        results: list[object] = []
        for connection, reply in zip(self.clients[client], self.read(client), strict=True):
            found, index = set[str](), 1 if name == b"SCAN" else 2
            while reply.is_list:
                found.update(items(reply.value[1], 2 if name == b"HSCAN" else 1))
                if reply.value[0].value == b"0":
                    break
                reply = connection.ask(*command[:index], reply.value[0].value, *command[index + 1:])
            results.append(sorted(found) if reply.is_list else reply)
        if results[0] != results[1]:
            raise Difference(command, *results)

    def subscription(self) -> None:
        command = self.generator.command(commands.SUBSCRIBER)
        # Key events arrive at any time, so only the client 'events' subscribes to them.
        command = [b"[^_]" + word if command[0].upper().endswith(b"SUBSCRIBE") and word[:1] == b"*" else word for word in command]
        self.send("subscriber", command, [b"PING", b"end"])
        results = []
        for connection in self.clients["subscriber"]:
            replies: list[Reply] = []
            while leaves(reply := connection.read())[-1:] != [b"end"]:
                replies.append(reply)
            results.append((subscription_replies(command, replies), reply))
        if results[0] != results[1]:
            raise Difference(command, *results)

    def publish(self) -> None:
        command = self.generator.command("PUBLISH <channel> <value>")
        count = self.check("first", command)
        messages = [self.read("subscriber") for _ in range(int(count.value) if count.kind == ":" else 0)]
        # Patterns match in any order.
        expected, actual = (sorted(repr(pair[side]) for pair in messages) for side in (0, 1))
        if expected != actual:
            raise Difference(command, expected, actual)
        if count.value == b"0":
            self.await_delivery(command[1])
        self.check("first", self.generator.command(commands.PUBSUB))

    def await_delivery(self, channel: bytes) -> None:
        """A follower learns of a message after the reply to PUBLISH, and would hand it to a subscription made in between."""
        with contextlib.closing(TypedConnection(self.nodes[0])) as listener:
            listener.ask(b"SUBSCRIBE", channel)
            self.clients["first"][1].ask(b"PUBLISH", channel, b"delivered")
            while listener.read().value[-1].value != b"delivered":
                pass
            listener.ask(b"UNSUBSCRIBE", channel)

    def expiry(self) -> None:
        key = self.generator.argument("key")
        self.compare_events()
        # Waits for the event: Holdfast may still return the key for some milliseconds after its deadline.
        if self.check("first", [b"PEXPIRE", key, b"20"]).value == b"1":
            for event in b"expire", b"expired":
                self.expect([b"event", event], *self.read("events"))
        self.check("second", [b"EXISTS", key])

    def compare_events(self, ignore: bool = False) -> None:
        """Reads the events up to that of a marker key."""
        marker = self.generator.tag + b"marker"
        self.check("first", [b"SET", marker, b""], [b"DEL", marker])
        streams = []
        for connection in self.clients["events"]:
            events = []
            while (event := connection.read()).value[-1].value != marker:
                events.append(event)
            streams.append([*events, event])
        for number, (expected, actual) in enumerate(zip(*streams, strict=False)):
            if expected != actual and not ignore:
                nearby = slice(max(number - 2, 0), number + 3)
                raise Difference([b"events"], *([leaves(event)[2:] for event in stream[nearby]] for stream in streams))
