"""simulate_all.py SIMULATOR FIRST COUNT [FILE]

Runs COUNT seeds from FIRST on all cores, and before them those that FILE lists; prints the summed counts. Used
by scripts/simulate. Exit code 1 when a seed failed, or when too little happened in a hundred seeds: a run in which
nothing breaks proves nothing.
"""
import concurrent.futures
import json
import os
import pathlib
import subprocess
import sys
import time

# Seeds that one process takes at a time: short enough for progress, long enough to start few processes.
SHARE = 25

# What happens at least in a hundred seeds; usually it is twice as much.
FLOORS = {
    "aimed": 300, "answered": 30_000, "changesBegun": 50, "crashes": 250, "cuts": 50, "expiries": 250,
    "fieldWrites": 2_000, "histories": 1_000, "jointPhases": 100, "leaders": 300, "leaseReads": 2_500,
    "levelsRaised": 100, "operations": 30_000, "quorumReads": 2_500, "releasesChanged": 25, "rotated": 1_000,
    "sessionsExpired": 250, "simulatedSeconds": 3_000, "snapshotsCut": 500, "snapshotsInstalled": 50, "stalls": 100,
    "drops": 50, "returns": 10, "falseAlarms": 100, "followerReads": 1_000, "tornWrites": 10, "unknown": 500,
    "answeredAfterLoss": 50, "requestFaults": 500, "replies": 15_000, "errorReplies": 500, "givenUp": 350,
    "halfCloses": 350, "forwards": 5_000, "lostForwards": 250, "transactions": 400, "publications": 170,
    "confirmations": 50, "proxyRepeats": 80, "scripts": 200, "builtScripts": 30,
    "denials": 2_000, "judgedTimes": 1_000, "clockHandovers": 50, "clockStarts": 50,
}


def run(simulator, first, last):
    command = [simulator, "--seeds", f"{first}..{last}", "--json", "--keep-going"]
    done = subprocess.run(command, capture_output=True, text=True)
    complaints = [line for line in done.stderr.splitlines() if "failed:" in line]
    counts = json.loads(done.stdout) if done.stdout.strip() else {}
    if done.returncode != 0 and not complaints:
        complaints = [f"seeds {first}..{last} failed: exit code {done.returncode}"]
    return counts, complaints


def listed_seeds(path):
    """The seeds of a file that has one in each line, before words about it."""
    lines = pathlib.Path(path).read_text().splitlines()
    return [int(line.split()[0]) for line in lines if line.strip() and not line.startswith("#")]


def shortfalls(sums):
    """What happened too seldom, in words."""
    seeds = sums.get("seeds", 0)
    if seeds < 100:
        return []
    found = [
        f"too little happened: {name} {sums.get(name, 0)} in {seeds} seeds"
        for name, floor in FLOORS.items()
        if sums.get(name, 0) * 100 < floor * seeds
    ]
    if sums.get("undecided", 0) * 100 > sums.get("histories", 0):
        found.append("the judge gave up on more than one history of a hundred")
    return found


def main():
    simulator, first, count = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    shares = []
    if len(sys.argv) > 4:
        shares += [(seed, seed) for seed in listed_seeds(sys.argv[4])]
    for start in range(first, first + count, SHARE):
        shares.append((start, min(start + SHARE, first + count) - 1))
    wanted = sum(last - start + 1 for start, last in shares)
    started = shown = time.monotonic()
    sums, failures, seen = {}, [], 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count() or 1) as pool:
        runs = [pool.submit(run, simulator, *share) for share in shares]
        for finished in concurrent.futures.as_completed(runs):
            counts, complaints = finished.result()
            for name, value in counts.items():
                sums[name] = sums.get(name, 0) + value
            for complaint in complaints:
                print(complaint, file=sys.stderr)
            failures += complaints
            seen = sums.get("seeds", 0)
            if time.monotonic() > shown + 2:
                shown = time.monotonic()
                print(f"{seen} of {wanted} seeds, {len(failures)} failed, {shown - started:.0f} s", file=sys.stderr)
    seconds = time.monotonic() - started
    print(", ".join(f"{name} {value}" for name, value in sums.items() if value))
    print(f"simulate: {seen} seeds in {seconds:.0f} s, {len(failures)} failed")
    if failures or seen < wanted:
        # Once more: the first time was among many lines of progress.
        print("\n".join(failures), file=sys.stderr)
        print("run one again with: scripts/simulate --seed SEED --trace FILE", file=sys.stderr)
        sys.exit(1)
    dull = shortfalls(sums)
    if dull:
        sys.exit("\n".join(dull))


if __name__ == "__main__":
    main()
