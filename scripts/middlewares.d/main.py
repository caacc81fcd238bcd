"""The steps and the report of scripts/middlewares, which has the help."""
import argparse
import contextlib
import json
import pathlib
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import stores
from applications import APPLICATIONS, USERS, Site
from compare import Servers
from crashes import crash
from processes import Failed, expect, say
from replays import REPLAYS
from users import LoggedOut, User
from wire import ask

FIRST_PORT = 18001
# Applications under load at once. More would only wait for the processor, with fewer commands in flight.
BATCH = 3


def stored_keys() -> set[bytes]:
    reply = ask(stores.ADDRESS, "KEYS", "*")
    expect(reply.kind == "*", f"KEYS: {reply}")
    return {key.value for key in reply.value}


def check_session(user: User, has_lock: bool) -> None:
    before = stored_keys()
    user.log_in()
    expect(stored_keys() - before, "the login has stored no key")
    user.check_updates()
    if has_lock:
        user.check_lock()
    cookies = user.cookies.copy()
    user.log_out()
    user.cookies = cookies
    with contextlib.suppress(LoggedOut):
        user.count()
        raise Failed("the cookie is still valid after the logout")


class Run:
    def __init__(self, options: argparse.Namespace, work: pathlib.Path) -> None:
        self.options, self.work = options, work
        self.results: dict[str, dict[str, Any]] = {name: {} for name in options.names if name not in options.skip}

    def passing(self, table: dict[str, Any]) -> list[str]:
        return [name for name, result in self.results.items() if name in table and "problem" not in result]

    @contextlib.contextmanager
    def step(self, title: str, *names: str) -> Iterator[None]:
        """Records a failure for these middlewares, so that the others still run."""
        try:
            yield
        except (Failed, OSError) as error:
            for name in names:
                self.results[name]["problem"] = f"{title}: {error}"

    def start_and_check(self, name: str, store: str, stack: contextlib.ExitStack) -> list[User]:
        """Returns users who have not logged in yet. The application runs until the stack closes."""
        application = APPLICATIONS[name]
        site = Site(self.options.tools, self.work / f"{name}-on-{store}", FIRST_PORT + list(APPLICATIONS).index(name))
        site.folder.mkdir()
        (site.folder / "settings").write_text(application.settings())
        stack.enter_context(application.start(site))
        check_session(application.user(site.port, "alice"), application.has_lock)
        self.results[name][store] = ["login", "update", *["lock"] * application.has_lock, "logout"]
        return [application.user(site.port, f"user{number}") for number in range(USERS)]

    def on_redis(self) -> None:
        with stores.redis_with_sentinel(self.work):
            for name in self.passing(APPLICATIONS):
                say(f"{name} on redis-server")
                with self.step("on redis-server", name), contextlib.ExitStack() as stack:
                    self.start_and_check(name, "redis", stack)

    def replay(self) -> None:
        ports = list(stores.NODES.values())
        with stores.redis(self.work, stores.REFERENCE):
            for name in self.passing(REPLAYS):
                say(f"replaying {name}")
                with self.step("replay", name):
                    compared = 0
                    for port, other_port in zip(ports, ports[1:] + ports[:1], strict=True):
                        with Servers(port, other_port) as servers:
                            REPLAYS[name](servers)
                        compared += sum(pair.compared for pair in servers.pairs)
                    self.results[name]["replies"] = compared

    def on_holdfast(self, cluster: stores.Cluster, names: list[str]) -> None:
        with contextlib.ExitStack() as stack:
            users = {}
            for name in names:
                say(f"{name} on three nodes")
                with self.step("on three nodes", name):
                    crowd = self.start_and_check(name, "holdfast", stack)
                    for user in crowd:
                        user.log_in()
                    users[name] = crowd
            if not users:
                return
            nodes = [cluster.master()] if self.options.one_kill else list(stores.NODES)
            frozen = [] if self.options.one_kill else nodes
            # A failure here ends the run: a node may be down.
            for name, totals in crash(cluster, nodes, frozen, users).items():
                self.results[name] |= {"users": USERS, "kills": len(nodes), "freezes": len(frozen), **totals}
                with self.step("crashes", name):
                    expect(not totals["logouts"], f"{totals['logouts']} of {USERS} users are logged out")
                    expect(not totals["lost_updates"], f"{totals['lost_updates']} acknowledged updates are lost")
                    expect(not totals["revived"], f"{totals['revived']} logouts are undone")

    def run(self) -> None:
        self.on_redis()
        cluster = stores.Cluster(self.options.binaries, self.work)
        with cluster.running():
            # First: the applications would cause key events that the redis-server lacks.
            self.replay()
            names = self.passing(APPLICATIONS)
            for start in range(0, len(names), BATCH):
                self.on_holdfast(cluster, names[start : start + BATCH])


def describe(result: dict[str, Any]) -> str:
    if "problem" in result:
        return f"FAILED {result['problem']}"
    if "replies" in result:
        return f"replayed: {result['replies']} replies match"
    crashes = (
        "kills {kills}, freezes {freezes}, requests served {served}, failed {failed}, logouts {logouts}, "
        "lost updates {lost_updates}, undone logouts {revived}"
    )
    return f"{', '.join(result['holdfast'])}; {crashes.format(**result)}"


def main() -> int:
    parser = argparse.ArgumentParser()
    for path in ("binaries", "tools"):
        parser.add_argument(path, type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("names", nargs="+")
    parser.add_argument("--skip", action="append", default=[])
    parser.add_argument("--one-kill", action="store_true")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    # Stops the servers on these signals too.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(1))
    run = Run(options, pathlib.Path(tempfile.mkdtemp(prefix="run-", dir=options.tools)))
    run.work.chmod(0o755)  # Gitea may run as another user.
    is_complete = True
    try:
        run.run()
    except (Failed, OSError) as error:
        say(f"error: {error}")
        for result in run.results.values():
            if not result.keys() & {"replies", "kills"}:
                result.setdefault("problem", "the run has ended early")
        is_complete = False
    failed = sum("problem" in result for result in run.results.values())
    if options.json:
        print(json.dumps({"middlewares": run.results, "failed": failed, "skipped": options.skip}))
    else:
        for name, result in run.results.items():
            print(f"{name:17}{describe(result)}")
        print(f"middlewares: {len(run.results) - failed} passed, {failed} failed, {len(options.skip)} skipped")
    if failed or not is_complete:
        say(f"logs: {run.work}")
        return 1
    shutil.rmtree(run.work)
    return 0


if __name__ == "__main__":
    sys.exit(main())
