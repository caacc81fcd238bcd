"""The steps and the report of scripts/prove middlewares, which has the help."""
import argparse
import concurrent.futures
import contextlib
import copy
import functools
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Container, Iterator
from typing import Any

import guide
import recipe
import stores
from applications import APPLICATIONS, USERS, Site
from compare import Servers
from crashes import Tally, crash, under_load, upgrade
from harness import Failed, expect, say
from outage import OUTAGE_SECONDS, Outage
from races import Race, login_with_old_cookie, next_login
from replays import REPLAYS
from users import User, is_valid

FIRST_PORT = 18001
# Applications under load at once. More would only wait for the processor, with fewer commands in flight.
BATCH = 3
# The middlewares that take part in each phase.
PHASES = {"replay": [*REPLAYS], "spread": [*REPLAYS, *APPLICATIONS]} | {
    phase: [*APPLICATIONS] for phase in ("race", "crashes", "upgrade")
}


def stored_keys(address: int) -> set[bytes]:
    reply = stores.ask(address, "KEYS", "*")
    expect(reply.kind == "*", f"KEYS: {reply}")
    return {key.value for key in reply.value}


def log_in(user: User, address: int) -> set[bytes]:
    """Returns the keys that the login has stored."""
    before = stored_keys(address)
    user.log_in()
    added = stored_keys(address) - before
    expect(added, "the login has stored no key")
    return added


def is_session(key: bytes, address: int) -> bool:
    reply = stores.ask(address, "SESSION", "KEY", key)
    expect(reply.kind == "$", f"SESSION KEY: {reply}")
    return reply.value is not None


def check_session(user: User, has_lock: bool, address: int) -> None:
    log_in(user, address)
    user.check_updates()
    if has_lock:
        user.check_lock()
    before_logout = copy.deepcopy(user)
    user.log_out()
    expect(not is_valid(before_logout), "the cookie is still valid after the logout")
    user.log_in_by_form()
    user.count()


def port_of(application: str) -> int:
    return FIRST_PORT + list(APPLICATIONS).index(application)


def new_user(application: str, name: str) -> User:
    return APPLICATIONS[application].user(port_of(application), name)


def replay_at_each_node(name: str, cluster: stores.Cluster) -> int:
    """Returns the number of compared replies."""
    ports, compared = list(cluster.ports.values()), 0
    for port, other_port in zip(ports, ports[1:] + ports[:1], strict=True):
        with Servers(port, other_port, cluster.is_spread) as servers:
            REPLAYS[name](servers)
        compared += sum(pair.compared for pair in servers.pairs)
    return compared


def can_spread(name: str, cluster: stores.Cluster) -> bool:
    try:
        replay_at_each_node(name, cluster)
    except Failed as error:
        # The two things that a spread database lacks. Any other difference is a failure.
        if not any(reason in str(error) for reason in ("CROSSSLOT", "notify-keyspace-events")):
            raise
        return False
    return True


class Run:
    def __init__(self, options: argparse.Namespace, work: pathlib.Path) -> None:
        self.options, self.work = options, work
        self.results: dict[str, dict[str, Any]] = {
            name: {} for name in options.names
            if name not in options.skip and any(name in PHASES[phase] for phase in options.phases)
        }

    def passing(self, table: Container[str]) -> list[str]:
        return [name for name, result in self.results.items() if name in table and "problem" not in result]

    @contextlib.contextmanager
    def step(self, title: str, *names: str) -> Iterator[None]:
        """Records a failure for these middlewares, so that the others still run."""
        try:
            yield
        except (Failed, OSError, subprocess.TimeoutExpired) as error:
            for name in names:
                self.results[name]["problem"] = f"{title}: {error}"

    def record(self, name: str, column: str, found: str) -> None:
        self.results[name].setdefault("table", {})[column] = found
        stated = guide.cell(name, column)
        expect(stated == found, f"the guide's column '{column}' has '{stated}', but the result is '{found}'")

    def folder(self, name: str, store: str) -> pathlib.Path:
        return self.work / f"{name}-on-{store}"

    def start_and_check(
        self, name: str, store: str, stack: contextlib.ExitStack, cluster: stores.Cluster | None, is_stock: bool = False
    ) -> None:
        """The application runs until the stack closes."""
        say(f"{name} on {store}")
        application, user = APPLICATIONS[name], new_user(name, "alice")
        address = cluster.address if cluster else stores.ADDRESS
        site = Site(self.options.tools, self.folder(name, store), user.port)
        site.folder.mkdir()
        settings = application.settings(address, is_stock)
        if cluster and cluster.password:
            settings = settings.replace("redis://mymaster", f"redis://web:{cluster.password}@mymaster")
        (site.folder / "settings").write_text(settings)
        stack.enter_context(application.start(site))
        if cluster and application.has_rule:
            cluster.tool("", *guide.rule(application.headings[-1]))
        check_session(user, application.has_lock, address)
        self.results[name][store] = ["login", "update", *["lock"] * application.has_lock, "logout"]

    def check_recipes(self, cluster: stores.Cluster, store: str, names: list[str]) -> None:
        for name in self.passing(recipe.RECIPES.keys() & names):
            say(f"  logging out everywhere on {store}: {name}")
            with self.step(f"logging out everywhere on {store}", name):
                recipe.check(name, self.options.tools, self.folder(f"{name}-recipe", store), cluster.address)
                self.results[name]["table"]["everywhere"] = "holds"

    def on_redis(self) -> None:
        with stores.redis_with_sentinel(self.work):
            for name in self.passing(APPLICATIONS):
                with self.step("on redis-server", name), contextlib.ExitStack() as stack:
                    self.start_and_check(name, "redis", stack, None)
                    if "race" in self.options.phases:
                        race = Race(new_user(name, "bob"), self.folder(name, "redis"))
                        race.user.log_in()
                        race.load_and_log_out()
                        race.save()
                        self.record(name, "on Redis", race.outcome())

    def replay(self, cluster: stores.Cluster) -> None:
        with stores.redis(self.work, stores.REFERENCE):
            for name in self.passing(REPLAYS):
                say(f"replaying {name}{' on spread' * cluster.is_spread}")
                with self.step("replay", name):
                    if cluster.is_spread:
                        self.record(name, "spread", "yes" if can_spread(name, cluster) else "no")
                    else:
                        self.results[name]["replies"] = replay_at_each_node(name, cluster)

    def prepare_races(self, cluster: stores.Cluster, store: str, names: list[str]) -> dict[str, tuple[Race, set[bytes]]]:
        """Logs a user in to each application, and returns their races and keys."""
        races = {}
        for name in self.passing(names):
            with self.step(f"before the race on {store}", name):
                user = new_user(name, "bob")
                races[name] = Race(user, self.folder(name, store)), log_in(user, cluster.address)
        return races

    def race(self, cluster: stores.Cluster, store: str, races: dict[str, tuple[Race, set[bytes]]], kills_leader: bool) -> None:
        title = f"race on {store}{' with a kill' * kills_leader}"
        for name in self.passing(races):
            say(f"  {title}: {name}")
            with self.step(title, name):
                race, keys = races[name]
                is_recognized = any(is_session(key, cluster.address) for key in keys)
                expect(is_recognized == APPLICATIONS[name].is_recognized, f"SESSION KEY is wrong about {keys}")
                race.load_and_log_out()
        with cluster.without_leader() if kills_leader else contextlib.nullcontext():
            for name in self.passing(races):
                with self.step(title, name):
                    race, before = races[name][0], cluster.prevented()
                    race.save()
                    is_prevented = cluster.prevented() > before
                    self.record(name, "on Holdfast", race.outcome())
                    # A save that never reached the cluster would prove nothing.
                    expect(is_prevented or guide.cell(name, "on Redis") == "holds", "the cluster has counted no late write")
                    self.record(name, "login after the race", next_login(race.user))
                    if APPLICATIONS[name].has_lock:
                        race.user.check_lock()
                    self.record(name, "login with the old cookie", login_with_old_cookie(new_user(name, "carol")))
            if kills_leader:
                self.check_recipes(cluster, store, [*races])

    def with_stock_settings(self, cluster: stores.Cluster, store: str, names: list[str], kills_leader: bool) -> None:
        with contextlib.ExitStack() as stack:
            for name in self.passing(names):
                with self.step(f"on {store}", name):
                    self.start_and_check(name, store, stack, cluster, is_stock=True)
            self.race(cluster, store, self.prepare_races(cluster, store, names), kills_leader)

    def outage(self, names: list[str], title: str, fault: contextlib.AbstractContextManager[None]) -> None:
        say(f"  {title}")
        outages = {}
        for name in self.passing(names):
            with self.step("before the outage", name):
                outages[name] = Outage(new_user(name, "erin"), new_user(name, "frank"))
        requests = [request for each in outages.values() for request in (each.view, each.log_out)]
        with concurrent.futures.ThreadPoolExecutor(3 * BATCH) as pool, fault:
            checks = {name: pool.submit(outage.reader.check_without_majority) for name, outage in outages.items()}
            sent = [pool.submit(request) for request in requests]
            concurrent.futures.wait([*sent, *checks.values()], OUTAGE_SECONDS)
        for request in sent:
            request.result()
        for name, outage in outages.items():
            with self.step(title, name):
                checks[name].result()
                outage.check()
                self.results[name]["table"]["without a majority"] = "holds"

    def load(self, phase: str, names: list[str], disturb: Callable[[list[Tally]], None]) -> None:
        users = {}
        for name in self.passing(names):
            with self.step(f"before the {phase}", name):
                crowd = [new_user(name, f"user{number}") for number in range(USERS)]
                for user in crowd:
                    user.log_in()
                users[name] = crowd
        if not users:
            return
        # A failure here ends the run: a node may be down.
        for name, totals in under_load(users, disturb).items():
            self.results[name][phase] = totals
            with self.step(phase, name):
                # Only the proxy repeats requests.
                expect(not totals["failed"] or name == "django-sentinel", f"{totals['failed']} requests have failed")
                expect(not totals["logouts"], f"{totals['logouts']} of {USERS} users are logged out")
                expect(not totals["lost_updates"], f"{totals['lost_updates']} acknowledged updates are lost")
                expect(not totals["revived"], f"{totals['revived']} logouts are undone")

    def check_doctor(self, cluster: stores.Cluster, names: list[str]) -> None:
        findings = json.loads(cluster.tool("doctor --json", check=False))["findings"]
        wrong = [each["problem"] for each in findings if each["check"] in ("sessions", "rules", "setup")]
        if "cherrypy" in names:  # The guide waives the finding about its keys.
            wrong = [problem for problem in wrong if "without a prefix" not in problem]
        expect(not wrong, f"it is not content with the guide's set-up: {wrong}")

    def on_holdfast(self, cluster: stores.Cluster, names: list[str]) -> None:
        # The doctor must see only the keys of these applications.
        expect(stores.ask(cluster.address, "FLUSHDB").kind == "+", "FLUSHDB has failed")
        with contextlib.ExitStack() as stack:
            for name in self.passing(names):
                with self.step("on three nodes", name):
                    self.start_and_check(name, "holdfast", stack, cluster)
            if "race" in self.options.phases:
                self.race(cluster, "holdfast", self.prepare_races(cluster, "holdfast", names), kills_leader=False)
            if "crashes" in self.options.phases:
                nodes, sick = ([cluster.master()], []) if self.options.short else ([*stores.NODES], [*stores.NODES])
                self.load("crashes", names, functools.partial(crash, cluster, nodes, sick))
            if "race" in self.options.phases and not self.options.short:
                self.outage(names, "without two nodes", cluster.without(["n1", "n2"]))
                self.outage(names, "without all nodes", cluster.without([*stores.NODES]))
                self.outage(names, "without the proxy", cluster.without_proxy())
            with self.step("the doctor", *self.passing(names)):
                self.check_doctor(cluster, names)

    def through_upgrade(self, names: list[str]) -> None:
        cluster = stores.Cluster(self.options.binaries, self.work / f"upgrade-{names[0]}", is_spread=False, can_cut=False)
        with cluster.running(self.options.released / "holdfastd"), contextlib.ExitStack() as stack:
            stack.enter_context(cluster.proxy())
            for name in names:
                with self.step("on the last release", name):
                    self.start_and_check(name, "released", stack, cluster)
            races = self.prepare_races(cluster, "released", names)
            self.load("upgrade", names, functools.partial(upgrade, cluster))
            self.race(cluster, "released", races, kills_leader=False)

    def on_spread(self, cluster: stores.Cluster) -> None:
        self.replay(cluster)
        with cluster.proxy():
            for name in self.passing(APPLICATIONS):
                with self.step("on a spread database", name), contextlib.ExitStack() as stack:
                    self.start_and_check(name, "spread", stack, cluster)
                    self.record(name, "spread", "yes")
                    self.race(cluster, "spread", self.prepare_races(cluster, "spread", [name]), kills_leader=False)
                    self.check_recipes(cluster, "spread", [name])

    @contextlib.contextmanager
    def cluster(self, is_spread: bool) -> Iterator[stores.Cluster]:
        folder = self.work / ("spread" if is_spread else "together")
        cluster = stores.Cluster(self.options.binaries, folder, is_spread, self.options.own_network)
        with cluster.running():
            yield cluster

    def run(self) -> None:
        phases, names = set(self.options.phases), []
        if phases & {"race", "crashes"}:
            self.on_redis()
            names = self.passing(APPLICATIONS)
        if names or "replay" in phases:
            with self.cluster(is_spread=False) as cluster:
                # First: the applications would cause key events that the redis-server lacks.
                if "replay" in phases:
                    self.replay(cluster)
                batches = [names[start : start + BATCH] for start in range(0, len(names), BATCH)]
                with_stock = batches if "race" in phases and not self.options.short else []
                for batch in with_stock:
                    cluster.address = cluster.follower_port()
                    self.with_stock_settings(cluster, "node", batch, kills_leader=False)
                    self.check_recipes(cluster, "node", batch)
                with cluster.proxy():
                    for batch in with_stock:
                        self.with_stock_settings(cluster, "proxy", batch, kills_leader=True)
                    for batch in batches:
                        self.on_holdfast(cluster, batch)
        if "upgrade" in phases:
            names = self.passing(APPLICATIONS)
            for start in range(0, len(names), BATCH):
                self.through_upgrade(names[start : start + BATCH])
        if "spread" in phases:
            with self.cluster(is_spread=True) as cluster:
                self.on_spread(cluster)


def describe(result: dict[str, Any]) -> str:
    if "problem" in result:
        return f"FAILED {result['problem']}"
    lines = [", ".join(result.get("holdfast", []))]
    if "replies" in result:
        lines.append(f"replayed: {result['replies']} replies match")
    for phase in filter(result.get, ("crashes", "upgrade")):
        lines.append(
            "{}: requests served {served}, failed {failed}, logouts {logouts}, "
            "lost updates {lost_updates}, undone logouts {revived}".format(phase, **result[phase])
        )
    lines.append(", ".join(f"{column}: {found}" for column, found in result.get("table", {}).items()))
    return "; ".join(filter(None, lines))


def main() -> int:
    parser = argparse.ArgumentParser()
    for path in ("binaries", "tools"):
        parser.add_argument(path, type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("names", nargs="+")
    parser.add_argument("--skip", action="append", default=[])
    parser.add_argument("--phases", nargs="+", choices=PHASES, required=True)
    parser.add_argument("--released", type=pathlib.Path)
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--own-network", action="store_true")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    # Stops the servers on these signals too.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(1))
    run = Run(options, pathlib.Path(tempfile.mkdtemp(prefix="run-", dir=options.tools)))
    if not run.results and not options.skip:
        say("error: none of these middlewares takes part in these phases; see scripts/prove middlewares --help")
        run.work.rmdir()
        return 64
    run.work.chmod(0o755)  # Gitea may run as another user.
    try:
        run.run()
    except (Failed, OSError, subprocess.TimeoutExpired) as error:
        say(f"error: {error}")
        for result in run.results.values():
            result.setdefault("problem", "the run has ended early")
    failed = sum("problem" in result for result in run.results.values())
    if options.json:
        print(json.dumps({"middlewares": run.results, "failed": failed, "skipped": options.skip}))
    else:
        for name, result in run.results.items():
            print(f"{name:17}{describe(result)}")
        print(f"middlewares: {len(run.results) - failed} passed, {failed} failed, {len(options.skip)} skipped")
    if failed:
        say(f"logs: {run.work}")
        return 1
    shutil.rmtree(run.work)
    return 0


if __name__ == "__main__":
    sys.exit(main())
