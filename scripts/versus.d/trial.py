"""trial.py STORE FAULT FOLDER: runs one fault on one new cluster, and prints its figures as JSON.

Only main.py may start it, in namespaces of its own: it changes the network, and leaves Sentinels and proxy to the kernel.
"""
import json
import os
import random
import signal
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from application import PREFIX, Worker
from common import START_SECONDS, Unfit, run  # type: ignore[import]
from node import Node  # type: ignore[import]
from processes import is_stopped  # type: ignore[import]
from stores import Holdfast, Redis, Store

# Two for each Sentinel.
WORKERS = 6
FAULT_SECONDS = 4
LATE_SAVES = 100
# A sickness lasts twice as long, and its second half is judged.
SICK_SECONDS, SLOW_SECONDS = 10, 0.15
POWER_CUT_CODE = 99


def cut_power(store: Store) -> None:
    (store.folder / "cut").touch()
    while store.sentinels:
        _, sentinel = store.sentinels.popitem()
        sentinel.kill()
        sentinel.wait()
    for node in store.nodes:
        store.note(f"power cut: {node.name}", node.process.wait(START_SECONDS) == POWER_CUT_CODE)
    store.can_lose_power = False
    for node in store.nodes:
        store.start(node)


def sicken(fault: str, store: Store, master: Node) -> None:
    if fault == "stutter":
        store.limits.cpu(master, 0.5, 2 * SICK_SECONDS, 0.6)
    elif fault == "disk":
        (store.folder / "slow").touch()
        time.sleep(2 * SICK_SECONDS)
        (store.folder / "slow").unlink()
        store.note("slow disk", (store.folder / "struck").exists())
    else:
        store.network.drop(None, master, percent=20)
        time.sleep(2 * SICK_SECONDS)
        store.network.heal("loss")


def inject(fault: str, store: Store, workers: list[Worker]) -> None:
    master = store.wait(lambda: store.master(store.nodes), "there is no master")
    others = store.others(master)

    def wait_for_writes() -> None:
        before = {worker: len(worker.seconds) for worker in workers}
        store.wait(lambda: all(len(worker.seconds) > before[worker] for worker in workers), "a worker cannot write")

    def wait_for_failover() -> None:
        time.sleep(FAULT_SECONDS)
        store.wait(lambda: store.master(others), "no other node is the master")
        wait_for_writes()

    if fault == "kill":
        store.processes.crash(master)
        wait_for_failover()
        store.start(master)
    elif fault == "freeze":
        master.process.send_signal(signal.SIGSTOP)
        wait_for_failover()
        store.note("freeze", is_stopped(master.process))
        master.process.send_signal(signal.SIGCONT)
    elif fault == "partition":
        store.network.cut([master], others)
        wait_for_failover()
        store.network.heal("partition")
    elif fault == "power":
        cut_power(store)
    elif fault != "late":
        sicken(fault, store, master)
    if not all(had_effect for _, had_effect in store.faults):
        raise Unfit("the fault had no effect")
    store.wait(store.is_ready, "the cluster has not recovered")
    wait_for_writes()


def measure(fault: str, store: Store, is_waiting: bool) -> dict[str, float]:
    sentinels = [node.host for node in store.nodes] if isinstance(store, Redis) else []
    workers = [Worker(number, sentinels, is_waiting) for number in range(WORKERS)]
    stop = threading.Event()
    with ThreadPoolExecutor(WORKERS) as pool:
        jobs = [pool.submit(worker.work, stop) for worker in workers]
        try:
            # The fault must not always meet the same phase of the servers' timers.
            time.sleep(random.uniform(1, 2))
            calm = [seconds for worker in workers for seconds in worker.seconds]
            began = time.monotonic()
            inject(fault, store, workers)
        finally:
            stop.set()
    for job in jobs:
        job.result()
    first = workers[0]
    first.connect()
    if fault == "late":
        ways = {"django": [f"{PREFIX}late"], "other": ["other:late"], "xx": ["other:xx", "XX"]}
        return {"saves": LATE_SAVES} | {
            way: sum(first.save_late(f"{prefix}{index:028}", *flags) for index in range(LATE_SAVES))
            for way, (prefix, *flags) in ways.items()
        }
    logins = [key for worker in workers for key in worker.logins]
    logouts = [key for worker in workers for key in worker.logouts]
    judged = [
        seconds for worker in workers for end, seconds in zip(worker.ends, worker.seconds, strict=True)
        if end - began > SICK_SECONDS and end - seconds - began < 2 * SICK_SECONDS
    ]
    return {
        "judged": len(judged), "slow": sum(seconds > SLOW_SECONDS for seconds in judged),
        "logins": len(logins), "lost": len(logins) - first.ask("EXISTS", *logins),
        "logouts": len(logouts), "revived": first.ask("EXISTS", *logouts),
        "pause_seconds": max(max(worker.seconds) for worker in workers), "write_seconds": statistics.median(calm),
    }


def main(name: str, fault: str, folder: str) -> None:
    if os.getpid() != 1:
        sys.exit("this file needs namespaces of its own: run scripts/versus")
    try:
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "link", "set", "lo", "up")
        with (Holdfast if name == "holdfast" else Redis)(Path(folder), fault) as store:
            print(json.dumps(measure(fault, store, name == "redis-wait")))
    except Unfit as error:
        sys.exit(f"{name}, {fault}: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
