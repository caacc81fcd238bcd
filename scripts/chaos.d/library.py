"""Clients that use the Swift library HoldfastClient, as applications do.

They share one process of Tests/Tools/chaos-client, and the library retries their calls.
"""
import collections
import json
import queue
import subprocess
import threading
import time

from common import CLUSTER_PORT
from processes import pause
from resp import Connection, Refused
from workloads import SECOND, Client

# The library ends each call within ten seconds; some machines are slow.
TIMEOUT = 60
# The library sends a call again only if its leader or its connection was lost, which takes longer.
REPEATED_AFTER = SECOND // 4
# Calls that may have another effect, or another reply, when they are sent again.
REPEATABLE = ("use", "renew", "rotate", "revoke", "revoke-all")
# Calls whose reply counts only what the last attempt ended.
COUNTING = ("revoke", "revoke-all")


class Library:
    """The process that has the library."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.answered = 0
        # The end of the latest pause, which restarts the timeout of a call.
        self.resumes_at = 0
        self.lock = threading.Lock()
        self.answers = collections.defaultdict(queue.SimpleQueue)
        command = ["setpriv", "--pdeathsig", "KILL", cluster.programs / "chaos-client"]
        with open(cluster.folder / "chaos-client.log", "w") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True
            )
        start = {"nodes": [f"{node.host}:{CLUSTER_PORT}" for node in cluster.members]}
        self.send({**start, **dict(zip(("user", "password"), Connection.login))})
        threading.Thread(target=self.receive, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def send(self, line):
        with self.lock:
            self.process.stdin.write(json.dumps(line) + "\n")
            self.process.stdin.flush()

    def receive(self):
        for line in self.process.stdout:
            answer = json.loads(line)
            self.answers[answer["client"]].put(answer)
            self.answered += "reply" in answer

    def pause(self, seconds):
        """Pauses the process in the middle of its calls. Afterwards its calls must succeed again."""
        self.resumes_at = time.monotonic() + seconds
        self.cluster.note(f"client pause: {seconds:.1f} s", pause(self.process, seconds))
        # One reply for each client may have arrived during the pause.
        old = self.answered + len(self.answers)
        self.cluster.wait(lambda: self.answered > old, "HoldfastClient gets no replies since its pause")

    def ask(self, client, words):
        self.send({"client": client, "words": [str(word) for word in words]})
        answer = None
        while answer is None:
            try:
                answer = self.answers[client].get(timeout=TIMEOUT)
            except queue.Empty:
                if time.monotonic() > self.resumes_at + TIMEOUT:
                    raise AssertionError(f"HoldfastClient did not end a call within {TIMEOUT} s: {words[:2]}") from None
        if "unknown" in answer:
            raise ConnectionError(answer["unknown"])
        if "error" in answer:
            raise Refused(answer["error"])
        return answer.get("reply")


class LibraryClient(Client):
    # The library has no calls for the others.
    register_calls = ("get", "set", "set-absent")
    attempts = 1

    def __init__(self, library, *details):
        super().__init__(*details)
        self.library = library

    def connect(self, *_):
        """The library does that."""

    def ask(self, *words):
        return self.library.ask(self.number, words)

    def call(self, shared, call, words, read, **options):
        called = time.monotonic_ns()
        if call[0] in COUNTING:
            def read(_):
                return None
        reply = super().call(shared, call, words, read, **options)
        if call[0] in REPEATABLE and time.monotonic_ns() - called > REPEATED_AFTER:
            # An earlier attempt may have taken effect, or may still do so.
            line = {"object": shared.name, "client": self.number, "called": called, "call": call}
            self.history.write(line)
            shared.unknown += 1
        return reply
