"""Runs scenarios of scripts/chaos and prints their verdicts. Called by scripts/chaos, which has the help."""
import argparse
import concurrent.futures
import importlib
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import threading
import time

sys.path.insert(1, str(pathlib.Path(__file__).parent.parent))

from cluster import SETTINGS, Cluster, settings  # noqa: E402
from common import CLUSTER_PORT, Skipped, Unfit, say  # noqa: E402
from falsify import falsified  # noqa: E402
from library import Library, LibraryClient  # noqa: E402
from phones import Phone, set_policies  # noqa: E402
from typed import Typed  # noqa: E402
from workloads import Client, History, List, Lock, Register, Subject  # noqa: E402

SCENARIOS = sorted(path.stem for path in (pathlib.Path(__file__).parent / "scenarios").glob("*.py"))
APART = pathlib.Path(__file__).parent / "apart"
SHORT = ("crash_leader", "partition")
SHORT_SECONDS = 10
# Clients of each kind, and how many objects they share. Every other client uses HoldfastClient, except for the
# kinds in WITHOUT_LIBRARY.
CLIENTS = {Register: (4, 3), List: (3, 2), Lock: (2, 1), Subject: (4, 3), Phone: (2, 2), Typed: (3, 2)}
WITHOUT_LIBRARY = (Phone, Typed)
# Completed operations in each second below which a run shows nothing.
FLOOR = 10
# Seconds by which the checkers let correct clocks of nodes and clients differ.
CLOCK_SPREAD = 0.25
# Exit codes of check-history.
VERDICTS = {0: "passed", 1: "FAILED", 2: "undecided"}
GOOD = ("passed", "skipped")
# A run ends by itself; it is given up if it takes so much longer than its faults.
RUN_SECONDS = 900


class Run:
    def __init__(self, name, options):
        self.name, self.options = name, options
        self.story = importlib.import_module(f"scenarios.{name}")
        self.folder = options.folder / f"{name}-{options.seed}"
        self.result = {"scenario": name, "operations": 0, "faults": 0, "gap": 0, "unknown": 0, "reason": ""}

    def run(self):
        """Runs the scenario; the verdict and the figures are in `result`."""
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        count = max(self.options.nodes, getattr(self.story, "NODES", 3))
        try:
            self.result["verdict"], self.result["reason"] = self.live(count)
        except Skipped as reason:
            self.result["verdict"], self.result["reason"] = "skipped", str(reason)
        except (Unfit, OSError, subprocess.SubprocessError) as error:
            self.result["verdict"], self.result["reason"] = "FAILED", str(error)
        finally:
            if self.result.get("verdict") in (None, "passed", "skipped"):
                self.remove_data()
        (self.folder / "result.json").write_text(json.dumps(self.result))
        return self.result

    def remove_data(self):
        """History, faults and logs stay."""
        for path in self.folder.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            elif path.suffix not in (".jsonl", ".txt", ".log", ".yaml"):
                path.unlink()

    def live(self, count):
        options = self.options
        text = options.config.read_text() if options.config else SETTINGS
        wanted = settings(text + "\n", getattr(self.story, "SETTINGS", ""))
        # Successive seeds alternate, and so do the scenarios of one run.
        placement = "together" if (options.seed + SCENARIOS.index(self.name)) % 2 else "spread"
        wanted.setdefault("database-0", f"database-0: {placement}")
        spare = getattr(self.story, "SPARE", 0)
        cluster = Cluster(self.folder, options.programs, count, options.seed, options.seconds, wanted, spare)
        if hasattr(self.story, "prepare"):
            self.story.prepare(cluster)
        Phone.expect_upgrade(any(node.programs != options.programs for node in cluster.nodes))
        with cluster, Library(cluster) as library:
            cluster.library = library
            cluster.wait(lambda: set_policies(cluster.members[0].host, CLUSTER_PORT), "no policy can be set")
            history = History(self.folder / "history.jsonl")
            objects = {kind: [kind() for _ in range(shared)] for kind, (_, shared) in CLIENTS.items()}
            objects["all"] = [each for some in list(objects.values()) for each in some]
            clients = []
            for kind, (number, _) in CLIENTS.items():
                for each in range(number):
                    details = (len(clients), kind, objects, cluster, history)
                    uses_library = each % 2 and kind not in WITHOUT_LIBRARY
                    clients.append(LibraryClient(library, *details) if uses_library else Client(*details))
            problem = None
            try:
                for client in clients:
                    client.start()
                cluster.began = time.monotonic()
                self.story.run(cluster)
                self.heal(cluster, history)
            except Unfit as error:
                # What the clients saw is checked all the same.
                problem = str(error)
            finally:
                for client in clients:
                    client.stopping.set()
                for client in clients:
                    client.join(60)
                history.last = time.monotonic_ns()
            self.count(cluster, history)
            problem = problem or next((client.fault for client in clients if client.fault), None)
            if not problem:
                self.read_all(Client(len(clients), Register, objects, cluster, history))
            history.close()
            if not problem:
                cluster.states.compare()
        verdict = self.judge(cluster)
        return ("FAILED", f"{problem}; {verdict[1]}") if problem else verdict

    def read_all(self, client):
        """Reads every object that was ever used."""
        for each in client.objects["all"]:
            if not any(client.attempt(each.finish) for _ in range(3)):
                raise Unfit(f"{each.name} cannot be read after healing")

    def heal(self, cluster, history):
        """All members run and agree on leaders, and a write succeeds."""
        for node in cluster.members:
            if not node.is_up:
                cluster.processes.start(node)
        cluster.wait_until_ready()
        before = min(map(len, history.writes))
        cluster.wait(lambda: min(map(len, history.writes)) > before, "writes do not succeed after healing")

    def count(self, cluster, history):
        self.result.update(
            operations=history.answered, faults=len(cluster.faults), gap=round(history.longest_gap(), 1),
            unknown=round(100 * history.unknown / max(1, history.unknown + history.answered), 2),
        )

    def judge(self, cluster):
        done = self.check(self.folder / "history.jsonl")
        if done.returncode not in VERDICTS:
            return "FAILED", done.stderr.strip()
        verdict = json.loads(done.stdout)
        if done.returncode != 0:
            return VERDICTS[done.returncode], "; ".join(verdict["broken"] + verdict["undecided"])
        if self.options.falsify:
            return self.falsify()
        floor = int(FLOOR * self.options.seconds)
        if self.result["operations"] < floor:
            return "too little", f"{self.result['operations']} operations; {floor} are needed"
        kinds = {kind for kind, _ in cluster.faults}
        idle = kinds - {kind for kind, had_effect in cluster.faults if had_effect}
        if idle or not kinds:
            return "no fault", f"without effect: {', '.join(sorted(idle)) or 'everything'}"
        return "passed", f"{verdict['objects']} objects"

    def check(self, path):
        spread = round(1000 * CLOCK_SPREAD)
        command = [self.options.checker, path, "--spread", str(spread)]
        return subprocess.run(command, capture_output=True, text=True, timeout=600)

    def falsify(self):
        """Inserts one wrong reply of each kind; each must be found."""
        lines = [json.loads(line) for line in (self.folder / "history.jsonl").read_text().splitlines()]
        path = self.folder / "falsified.jsonl"
        missed = []
        for what, wrong in falsified(lines):
            path.write_text("\n".join(map(json.dumps, wrong)))
            done = self.check(path)
            say(f"  {what}: {done.stdout.strip()[:160]}")
            if done.returncode != 1:
                missed.append(what)
        return ("FAILED", f"not found: {', '.join(missed)}") if missed else ("passed", "all wrong replies were found")


def run_apart(name, options):
    """Runs a scenario in a process with a network of its own, so that several can run at a time."""
    words = [name, "--seed", options.seed, "--seconds", options.seconds, "--nodes", options.nodes]
    words += ["--config", options.config] if options.config else []
    words += ["--falsify"] if options.falsify else []
    subprocess.run(
        ["setpriv", "--pdeathsig", "TERM", "unshare", "--net", "--mount", "sh", APART, *map(str, words)],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=3 * options.seconds + RUN_SECONDS,
    )
    return json.loads((options.folder / f"{name}-{options.seed}" / "result.json").read_text())


def run(name, options):
    say(f"chaos: {name} --seed {options.seed} --seconds {options.seconds:g}")
    result = run_apart(name, options) if options.jobs > 1 else Run(name, options).run()
    say(f"  {name}: {result['verdict']}; {result['reason'][:500]}")
    return result


def run_all(names, options):
    """Yields the results of each scenario, one for each seed."""
    seeds = [argparse.Namespace(**vars(options) | {"seed": options.seed + n}) for n in range(options.repeat)]
    if options.jobs == 1:
        # In this thread, so that Ctrl-C ends a run as it should.
        yield from ([run(name, each) for each in seeds] for name in names)
        return
    pool = concurrent.futures.ThreadPoolExecutor(options.jobs)
    try:
        waiting = [[pool.submit(run, name, each) for each in seeds] for name in names]
        yield from ([each.result() for each in runs] for runs in waiting)
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def medians(results):
    """One result for the runs of a scenario: the worst verdict, and the median of each figure."""
    worst = next((each for each in results if each["verdict"] not in GOOD), results[0])
    figures = ("operations", "faults", "gap", "unknown")
    return worst | {figure: round(statistics.median(each[figure] for each in results), 2) for figure in figures}


def table(results):
    print(f"{'scenario':24}{'verdict':12}{'operations':>11}{'faults':>8}{'longest gap':>13}{'unknown':>9}")
    for each in results:
        print(
            f"{each['scenario']:24}{each['verdict']:12}{each['operations']:>11.0f}{each['faults']:>8.0f}"
            f"{each['gap']:>11.1f} s{each['unknown']:>8.2f}%"
        )
        if each["verdict"] != "passed":
            print(f"    {each['reason'][:2000]}")


def main():
    parser = argparse.ArgumentParser(prog="scripts/chaos")
    parser.add_argument("scenario", nargs="+", choices=[*SCENARIOS, "all", "short"], metavar="SCENARIO")
    parser.add_argument("--nodes", type=int, choices=(3, 5, 6), default=3)
    parser.add_argument("--seconds", type=float)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--repeat", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--config", type=pathlib.Path)
    parser.add_argument("--falsify", action="store_true")
    parser.add_argument("--json", action="store_true")
    try:
        options = parser.parse_args()
    except SystemExit as error:
        return 64 if error.code else 0
    for name in ("programs", "checker", "folder"):
        setattr(options, name, pathlib.Path(os.environ[f"HOLDFAST_CHAOS_{name.upper()}"]))
    names = [each for name in options.scenario for each in {"all": SCENARIOS, "short": SHORT}.get(name, [name])]
    options.seconds = options.seconds or (SHORT_SECONDS if "short" in options.scenario else 20)
    if options.jobs > 1 and "HOLDFAST_CHAOS_NETWORK" not in os.environ:
        say("this machine allows no network namespaces: one scenario at a time")
        options.jobs = 1
    # Clean up as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    results = []
    try:
        for runs in run_all(names, options):
            results.append(medians(runs))
    except KeyboardInterrupt:
        say("interrupted")
        return 130
    finally:
        if options.json:
            print(json.dumps(results))
        elif results:
            table(results)
    bad = [each for each in results if each["verdict"] not in GOOD]
    skipped = sum(each["verdict"] == "skipped" for each in results)
    passed = len(results) - len(bad) - skipped
    say(f"chaos: {passed} passed, {len(bad)} failed, {skipped} skipped; seed {options.seed}")
    say(f"histories and logs: {options.folder}")
    return 1 if bad else 0


if __name__ == "__main__":
    # A client that hangs must not keep the process.
    threading.excepthook = lambda args: say(f"error: {args.exc_value!r}")
    code = main()
    sys.stdout.flush()
    os._exit(code)
