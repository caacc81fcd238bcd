"""Reads a dump of callgrind, and sums its instructions by layer."""
import functools
import pathlib
import re
from collections import Counter

# The names of a function and of its callers.
Stack = tuple[str, ...]

# The first pattern that matches a (mangled) name or library decides. A function that none matches, such as one of the
# standard library, counts for the layer of its nearest caller.
LAYERS = [
    ("SQLite", r"libsqlite3|^sqlite3"),
    ("TLS", r"CNIOBoringSSL|^\$s6NIOSSL|^\$s11HoldfastTLS|^\$s9Transport"),
    ("crypto", r"CCryptoBoringSSL|^\$s(7Sealing|6Crypto|\d+CryptoBoringWrapper|10Randomness)"),
    ("secrets", r"^\$s7Secrets"),
    ("NIO", r"^\$s8NIOPosix|^\$s7NIOCore(?!10ByteBuffer|14CircularBuffer|\d+_?ByteBuffer)"),
    ("HTTP", r"^\$s10SessionAPI|^\$s8HttpPort|^\$s14HoldfastServer\d+(LocalClient|LocalCall)"),
    ("RESP", r"^\$s12HoldfastWire|^\$s8Commands"),
    ("peers", r"^\$s8PeerWire|^\$s14HoldfastServer\d+(Peer|Forwarder)|^\$s11NodeStorage\d+Peer"),
    ("log", r"^\$s8LogStore|^\$s11NodeStorage10DiskThread"),
    ("Raft", r"^\$s(7Replica|8RaftCore)"),
    ("state", r"^\$s(12StateMachine|8Keyspace)"),
    ("requests", r"^\$s8Requests"),
    ("server", r"^\$s(14HoldfastServer|8NodeCore|11NodeStorage|10NodeBasics|7Routing)"),
]
# Parts of the runtime, across all layers.
RUNTIME = [
    ("ARC", r"^_*swift_(nonatomic_)?(retain|release|bridgeObjectRe|unowned|isUniquely|tryRetain)|RefCounts|RefCountBits"),
    ("alloc", r"^(malloc|free|calloc|realloc|je_|sallocx|posix_memalign|malloc_usable_size)|"
              r"^_*swift_(allocObject|deallocObject|deallocClassInstance|slowAlloc|slowDealloc|release_dealloc|allocBox)"),
    ("generic", r"Metadata|WitnessTable|swift_getAssociated|swift_conformsTo|swift_dynamicCast|tryCast|Demangl|"
                r"swift_getTypeBy|ConcurrentReadable|swift_getEnum|swift_storeEnum|swift_cvw|_existential_|pod_"),
    ("copies", r"^\$s.*(WO[a-z]|w(cp|xx|ca|tk|ta|et|st|CP))(Tm)?$|mem(cpy|move|set)"),
    ("access", r"swift_(begin|end)Access"),
]


@functools.cache
def layer_of(name: str) -> str | None:
    return next((layer for layer, pattern in LAYERS if re.search(pattern, name)), None)


@functools.cache
def runtime_part_of(name: str) -> str | None:
    return next((part for part, pattern in RUNTIME if re.search(pattern, name)), None)


def read_profile(path: pathlib.Path) -> tuple[Counter[Stack], Counter[str]]:
    """Returns a callgrind dump's instructions by stack (innermost first), and its calls by function."""
    names: dict[str, Stack] = {}
    costs, calls = Counter[Stack](), Counter[str]()
    stack: Stack = ()
    callee, is_call = stack, False
    for line in filter(None, path.read_text().splitlines()):
        if line[0] in "0123456789+-*":
            if not is_call:
                costs[stack] += int(line.split()[1]) if " " in line else 0
            is_call = False
        elif line.startswith(("fn=", "cfn=")):
            number, _, name = line.partition("=")[2].partition(" ")
            if name:
                names[number] = tuple(part for part in name.split("'") if not part.isdigit())
            stack, callee = (names[number], callee) if line[0] == "f" else (stack, names[number])
        elif line.startswith("calls="):
            calls[callee[0]] += int(line[6:].split()[0])
            is_call = True
    return costs, calls


def summarize(path: pathlib.Path) -> Counter[str]:
    costs, calls = read_profile(path)
    row = Counter[str]()
    for stack, cost in costs.items():
        row["instr"] += cost
        row[next(filter(None, (layer_of(name) for name in stack)), "other")] += cost
        for name in stack:
            if part := runtime_part_of(name):
                row[part] += cost
            if part or name.startswith("$s") or layer_of(name):
                break
    for name, count in calls.items():
        if name in ("malloc", "calloc", "realloc", "posix_memalign", "aligned_alloc"):
            row["mallocs"] += count
        elif re.fullmatch(r"swift_(retain|release)(_n)?", name):
            row["rt/rel"] += count
        elif name.startswith("clock_gettime"):
            row["clocks"] += count
        elif name in ("swift_job_run", "__nptl_deallocate_tsd") or name.endswith("SSL_do_handshake"):
            # A task, the end of an idle thread, or a new connection.
            row["background"] += count
    return row
