"""Decides whether two replies are equal. Each exception has its reason."""
import re

from commands import BROKEN, Command
from resp import Reply

# Unordered: command -> elements per item.
UNORDERED = {
    b"KEYS": 1, b"HKEYS": 1, b"HVALS": 1, b"HGETALL": 2, b"SMEMBERS": 1, b"SINTER": 1, b"SUNION": 1, b"SDIFF": 1,
}
# The servers read their clocks at different moments: command -> tolerance.
TIMED = {b"TTL": 15, b"EXPIRETIME": 15, b"PTTL": 15_000, b"PEXPIRETIME": 15_000}
# Pattern -> replacement, in the errors of both servers.
ERRORS = {
    # Lua 5.4 words its syntax errors differently from 5.1.
    rb"(Error compiling script \(new function\): user_script:\d+:).*": rb"\1",
    # Holdfast has one text for a wrong number of arguments.
    rb"EXECABORT Transaction discarded because of: (wrong number of arguments for 'exec')": rb"ERR \1",
    rb"unknown subcommand or (wrong number of arguments for )'CHANNELS'.*": rb"\1'pubsub|channels' command",
}


def is_queued_alike(command: Command) -> bool:
    """Holdfast refuses a transaction with an odd MSET, a long PING or a script that cannot start; Redis runs the rest."""
    name = command[0].upper()
    if name == b"PING":
        return len(command) <= 2
    if name in (b"MSET", b"MSETNX"):
        return len(command) % 2 == 1
    return not name.startswith(b"EVAL") or command[1] != BROKEN and command[2] in [b"%d" % n for n in range(len(command) - 2)]


def is_read_only_alike(command: Command) -> bool:
    """GETEX without an option is a read in Holdfast, so a read-only script may call it."""
    return command[0].upper() != b"GETEX" or len(command) != 2


def flat(reply: Reply) -> Reply:
    """HRANDFIELD WITHVALUES has no pairs in Holdfast's RESP3."""
    if reply.is_list and all(element.is_list for element in reply.value):
        return Reply(reply.kind, [half for pair in reply.value for half in pair.value])
    return reply


def items(reply: Reply, width: int) -> list[str]:
    return sorted(repr(reply.value[start:start + width]) for start in range(0, len(reply.value), width))


def is_equal(command: Command, expected: Reply, actual: Reply) -> bool:
    """For a script that passes a reply on, `command` is the command that it calls."""
    name = command[0].upper()
    # Holdfast checks the options before it looks the key up; Redis checks the time of GETEX afterwards.
    if name == b"GETEX" and actual.kind == "-" and actual.value.startswith((b"ERR invalid expire", b"ERR value is not")):
        is_missing = expected.value is None or expected.kind == "_"
        return is_missing or expected.value.startswith((b"WRONGTYPE", actual.value))
    if expected.kind != actual.kind:
        return False
    if expected.kind == "-":
        # In a script Holdfast has one text for a wrong number of arguments; Redis has another if the command counts them.
        if actual.value.startswith(b"ERR Wrong number of args") and expected.value.startswith(b"ERR wrong number of arguments"):
            return True
        return error(expected) == error(actual)
    if expected.is_list and actual.is_list:
        if name in UNORDERED or command[1:2] == [b"CHANNELS"]:
            return items(expected, UNORDERED.get(name, 1)) == items(actual, UNORDERED.get(name, 1))
    elif name in TIMED and expected.kind == ":" and min(int(expected.value), int(actual.value)) >= 0:
        return abs(int(expected.value) - int(actual.value)) <= TIMED[name]
    return expected == actual


def error(reply: Reply) -> bytes:
    text: bytes = reply.value
    for pattern, replacement in ERRORS.items():
        text = re.sub(pattern, replacement, text)
    return text


def shape(reply: Reply) -> object:
    """Random choices differ: only their types and their number must be equal."""
    if reply.is_list:
        return reply.kind, [shape(element) for element in reply.value]
    return reply.kind if reply.kind == "$" and reply.value is not None else reply


def leaves(reply: Reply) -> list[bytes]:
    if reply.is_list:
        return [leaf for element in reply.value for leaf in leaves(element)]
    return [reply.value] if reply.kind == "$" and reply.value is not None else []


def subscription_replies(command: Command, replies: list[Reply]) -> object:
    """Unsubscribing from everything names the channels in any order, while the counts descend."""
    if len(command) == 1 and all(reply.is_list and len(reply.value) == 3 for reply in replies):
        return [(reply.kind, reply.value[::2]) for reply in replies], sorted(repr(reply.value[1]) for reply in replies)
    return replies
