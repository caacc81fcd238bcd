"""scripts/chaos --prove [NAME ...]

Proves that scripts/chaos finds bugs: applies a mutation to the server, builds it, and runs a scenario that must fail.
First the scenarios must pass without a mutation. NAME selects the mutations with this in their file name.

Works in .build-prove, where `runs` has the history and logs of each run. The first build takes about ten minutes.
Exit codes: 0 every mutation was caught, 1 one was not, 2 a mutation cannot be applied or built, or a scenario fails
without a mutation, 64 wrong arguments, 130 interrupted.
"""
import dataclasses
import json
import os
import pathlib
import re
import subprocess
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).parent.parent))

import mutations  # noqa: E402

WORK = mutations.ROOT / ".build-prove"
TREE, RUNS = WORK / "tree", WORK / "runs"
# May be a link to a build directory whose dependencies are built already.
BUILD = (WORK / "build").resolve()
# Runs with different seeds that a scenario may take for one mutation.
SEEDS = range(1, 6)
BUILD_SECONDS, RUN_SECONDS = 3600, 900


@dataclasses.dataclass
class Proof:
    """A mutation, and the scenario that must find it."""

    mutation: str
    scenario: str
    # Must occur in the reason of the verdict, since a run can fail for other reasons. By default, a wrong reply.
    reason: str = r"(register|list|lock|subject|phone)-\d+: "
    seconds: int = 20
    folder: pathlib.Path = mutations.SERVER_FOLDER


PROOFS = [
    Proof("1-reply-before-sync", "power_cut"),
    Proof("2-vote-not-persisted", "power_cut_after_vote", "a node has voted twice"),
    Proof("3-snapshot-without-tombstones", "crash_snapshots", "different states|subject-"),
    Proof("4-retry-applied-twice", "crash_leader"),
    Proof("5-forwarded-write-sent-twice", "lost_replies"),
    Proof("6-leader-with-a-hung-disk", "disk_hang", "still leads"),
    Proof("7-expiry-by-the-local-clock", "clock_jump"),
    Proof("63-any-round-confirms", "stale_leader", folder=mutations.FOLDER),
    Proof("201-repeated-refresh-forks", "crash_leader", folder=mutations.FOLDER),
]


def say(text):
    print(text, file=sys.stderr, flush=True)


def build(log, *products):
    """Whether the server builds."""
    for product in products:
        command = ["bash", "-c", '. scripts/lib.sh; build "$@"', "sh", "--package-path", TREE, "--product", product]
        with open(WORK / log, "ab") as out:
            done = subprocess.run(
                command, cwd=mutations.ROOT, env={**os.environ, "HOLDFAST_BUILD_DIR": str(BUILD)},
                stdout=out, stderr=subprocess.STDOUT, timeout=BUILD_SECONDS,
            )
        if done.returncode != 0:
            return False
    return True


def run(proof, seed, name):
    """Runs the scenario with the server as it was built last; returns what scripts/chaos found."""
    folder = RUNS / name
    folder.mkdir(parents=True, exist_ok=True)
    result = folder / f"{proof.scenario}-{seed}" / "result.json"
    result.unlink(missing_ok=True)
    words = [proof.scenario, "--seed", str(seed), "--seconds", str(proof.seconds)]
    with open(folder / "output.txt", "wb") as out:
        subprocess.run(
            [mutations.ROOT / "scripts" / "chaos", *words], stdout=out, stderr=subprocess.STDOUT, timeout=RUN_SECONDS,
            env={**os.environ, "HOLDFAST_BIN": str(BUILD / "debug"), "HOLDFAST_CHAOS_FOLDER": str(folder)},
        )
    if not result.exists():
        return {"verdict": "no result", "reason": f"see {folder}/output.txt"}
    return json.loads(result.read_text())


def is_sound(proofs):
    """Whether the scenarios pass without a mutation."""
    mutations.copy_sources(TREE)
    say("chaos: building the server without a mutation ...")
    if not build("sound.log", "holdfast", "holdfastd", "chaos-client"):
        say(f"error: the server does not build, see {WORK}/sound.log")
        return False
    failed = 0
    for proof in {(proof.scenario, proof.seconds): proof for proof in proofs}.values():
        result = run(proof, SEEDS[0], "sound")
        say(f"  {proof.scenario}: {result['verdict']} {result['reason'][:500]}")
        failed += result["verdict"] != "passed"
    return failed == 0


def prove(proof):
    """The seed with which the scenario failed as it should, or None, and what the checkers said last."""
    mutations.copy_sources(TREE)
    mutations.Mutation(proof.folder / f"{proof.mutation}.txt").plant(TREE)
    if not build(f"{proof.mutation}.log", "holdfastd"):
        raise mutations.Fault(f"does not build, see {WORK}/{proof.mutation}.log")
    for seed in SEEDS:
        result = run(proof, seed, proof.mutation)
        say(f"  {proof.scenario} --seed {seed}: {result['verdict']} {result['reason'][:500]}")
        found = re.search(proof.reason, result["reason"])
        if result["verdict"] == "FAILED" and found:
            return seed, result["reason"][found.start() :]
    return None, f"not caught with {len(SEEDS)} seeds"


def main(names):
    if any(name.startswith("-") for name in names):
        print(__doc__)
        return 0 if names[0] in ("-h", "--help") else 64
    proofs = [proof for proof in PROOFS if not names or any(name in proof.mutation for name in names)]
    if not proofs:
        say(f"error: no mutation has this name; there are: {', '.join(proof.mutation for proof in PROOFS)}")
        return 64
    WORK.mkdir(exist_ok=True)
    if not is_sound(proofs):
        return 2
    rows, missed = [], 0
    for proof in proofs:
        say(f"chaos: {proof.mutation}")
        began = time.monotonic()
        try:
            seed, reason = prove(proof)
        except mutations.FAULTS as fault:
            say(f"error: {proof.mutation}: {fault}")
            return 2
        missed += seed is None
        command = f"{proof.scenario} --seconds {proof.seconds} --seed {seed or SEEDS[-1]}"
        rows.append([proof.mutation, command, " ".join(reason.split())[:160], f"{time.monotonic() - began:.0f}"])
    for row in [["mutation", "scenario", "what the checkers said", "seconds"], ["---"] * 4, *rows]:
        print(f"| {' | '.join(row)} |")
    print(f"chaos: {len(proofs) - missed} of {len(proofs)} mutations were caught")
    return 1 if missed else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
