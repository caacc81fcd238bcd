"""Registers that are a hash's field or a set's only member, and are changed by transactions and scripts.

Their histories are those of plain registers, so the same checker finds a write that was applied twice, in part, or on
an outdated state.
"""
from typing import Any

from workloads import Client, Register

# Each has the key and the new value as its arguments.
HASH_SCRIPTS = {
    "set-absent": "if redis.call('HEXISTS', KEYS[1], 'f') == 0 then return redis.call('HMSET', KEYS[1], 'f', ARGV[1]) end",
    "swap": "local old = redis.call('HGET', KEYS[1], 'f') redis.call('HSET', KEYS[1], 'f', ARGV[1]) return old",
    "take": "local old = redis.call('HGET', KEYS[1], 'f') redis.call('DEL', KEYS[1]) return old",
    "get": "return redis.call('HGET', KEYS[1], 'f')",
}


class Typed(Register):
    def __init__(self) -> None:
        super().__init__()
        self.name = f"register-{self.number}"

    def use(self, client: Client) -> None:
        self.send(client, client.chance.choice(client.register_calls))

    def finish(self, client: Client) -> None:
        self.send(client, "get")

    def send(self, client: Client, kind: str) -> None:
        value = next(self.values)
        words = self.as_hash(kind, value) if self.number % 2 else self.as_set(kind, value)
        call: list[Any] = [kind] if kind in ("get", "take") else [kind, value]
        client.call(self, call, words, lambda reply: self.read(kind, self.plain(kind, reply)), is_write=kind != "get")

    def as_hash(self, kind: str, value: int) -> list[Any]:
        return ["HMSET", self.name, "f", value] if kind == "set" else ["EVAL", HASH_SCRIPTS[kind], 1, self.name, value]

    def as_set(self, kind: str, value: int) -> list[Any]:
        """A list of commands is a transaction."""
        new = f"{{{self.name}}}new"
        replace = [["SMEMBERS", self.name], ["SADD", new, value], ["RENAME", new, self.name]]
        requests: dict[str, list[Any]] = {
            "get": [["SMEMBERS", self.name]],
            "set": replace,
            "swap": replace,
            "set-absent": [["SADD", new, value], ["RENAMENX", new, self.name], ["DEL", new]],
            "take": ["SPOP", self.name],
        }
        return requests[kind]

    @staticmethod
    def plain(kind: str, reply: Any) -> Any:
        """Returns the reply that a string would have got."""
        if not isinstance(reply, list):
            return reply
        if kind in ("set", "set-absent"):
            return "OK" if reply[1] == 1 else None
        assert len(reply[0]) <= 1, "a transaction was applied in part"
        return reply[0][0] if reply[0] else None
