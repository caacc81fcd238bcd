"""Starts a redis-server, the three nodes of the sample configuration and a proxy, on ports that no developer's servers use."""
import contextlib
import pathlib
from collections.abc import Iterator

from harness import Nodes, running, sample_configuration

REDIS, PROXY = 26380, 26379
NODES = (PROXY, 27201, 27202, 27203)


@contextlib.contextmanager
def both_servers(binaries: pathlib.Path, work: pathlib.Path, placement: str) -> Iterator[None]:
    redis = "redis-server", "--bind", "127.0.0.1", "--port", REDIS, "--save", "", "--notify-keyspace-events", "Egx"
    text = f"{sample_configuration(20_000)}database-0: {placement}\n"
    with Nodes(work, text, binaries) as nodes, running(work, REDIS, *redis):
        nodes.start()
        with running(work, PROXY, binaries / "holdfast", "proxy", "--config", nodes.config, "--listen", PROXY):
            yield
