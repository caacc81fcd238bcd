"""Reads Tests/CommandsTests/expensive.txt, which explains its format, and encodes its requests."""
import pathlib
import re
from collections.abc import Iterable
from typing import NamedTuple

from resp import encode

FILE = pathlib.Path(__file__).resolve().parents[3] / "Tests/CommandsTests/expensive.txt"
TRANSACTION_COMMANDS, TRANSACTION_BYTES = 16384, 5 << 20
# Runs the command in ARGV again and again, each time with the next number. Short of the time limit it returns.
LOOP = b"""
local times, numbered = tonumber(table.remove(ARGV)), tonumber(table.remove(ARGV))
local name = ARGV[numbered]
for number = 1, times do
    if name then ARGV[numbered] = string.format('k%d', number) end
    redis.pcall(unpack(ARGV))
end
"""


class Line(NamedTuple):
    words: list[bytes]
    # How often it runs to make the state; 0 for a request that is tried.
    state_count: int

    def __str__(self) -> str:
        return b" ".join(self.words).decode()

    def arguments(self, number: int, secrets: dict[bytes, bytes], scale: float = 1) -> list[bytes]:
        """`scale` shrinks the lengths and the numbers of repeats."""
        def expand(words: Iterable[bytes], times: int) -> list[bytes]:
            forms = [secrets.get(word, word).replace(b"#", b"%d" % number).partition(b"~") for word in words]
            return [text.replace(b"@", b"%d" % index).ljust(int(int(length or 0) * scale), b"a")
                    for index in range(times) for text, _, length in forms]

        split = next((index for index, word in enumerate(self.words) if word.startswith(b"...")), None)
        if split is None:
            return expand(self.words, 1)
        return expand(self.words[:split], 1) + expand(self.words[split + 1:], max(1, int(int(self.words[split][3:]) * scale)))

    def transaction(self, secrets: dict[bytes, bytes], scale: float = 1, count: int = TRANSACTION_COMMANDS) -> bytes:
        requests, size = [], 0
        for number in range(count):
            arguments = self.arguments(number, secrets, scale)
            size += sum(len(each) + 4 for each in arguments)
            if size > TRANSACTION_BYTES:
                break
            requests.append(encode(*arguments))
        return encode(b"MULTI") + b"".join(requests) + encode(b"EXEC")

    def script(self, secrets: dict[bytes, bytes], times: int, scale: float = 1) -> bytes:
        numbered = next((index for index, word in enumerate(self.words, 1) if word == b"k#"), 0)
        return encode(b"EVAL", LOOP, b"0", *self.arguments(0, secrets, scale)[:16000], b"%d" % numbered, b"%d" % times)


def read() -> list[Line]:
    lines = []
    for text in FILE.read_bytes().splitlines():
        if text and not text.startswith(b";"):
            count = re.match(rb"(\d+)\* ", text)
            lines.append(Line(text.split()[1:], int(count[1])) if count else Line(text.split(), 0))
    return lines
