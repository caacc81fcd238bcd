"""Logs users in and out with redis-py, through Sentinel or the proxy. It never records a write that was not acknowledged."""
import random
import threading
import time
from typing import Any

import redis  # type: ignore[import]
from common import START_SECONDS, Unfit  # type: ignore[import]
from stores import PROXY_PORT, SENTINEL_PORT

TIMEOUT_SECONDS, RETRY_SECONDS = 0.5, 0.05
# Shorter than the socket's timeout, so that the reply arrives.
WAIT_MILLISECONDS = 400
# The mean time between a worker's writes.
PACE_SECONDS = 0.05
# For each worker; enough for 100 seconds.
OLD_SESSIONS = 1000
VALUE = "x" * 256
# Django's name for a session, up to the id.
PREFIX = ":1:django.contrib.sessions.cache"


class Worker:
    def __init__(self, number: int, hosts: list[str], is_waiting: bool) -> None:
        """`hosts` are those of the Sentinels; without any, it uses the proxy."""
        self.turn, self.hosts, self.is_waiting = number, hosts, is_waiting
        # Logouts end sessions from before the fault: otherwise a lost login would hide its lost logout.
        self.old = [f"{PREFIX}{number}{index:031}" for index in range(OLD_SESSIONS)]
        self.logins: list[str] = []
        self.logouts: list[str] = []
        self.seconds: list[float] = []
        self.ends: list[float] = []
        self.connect()
        self.ask("MSET", *(part for key in self.old for part in (key, VALUE)))

    def connect(self) -> None:
        """Asks another Sentinel first each time, because one that is cut off may still name the old master."""
        if not self.hosts:
            self.client = redis.Redis(port=PROXY_PORT, socket_timeout=START_SECONDS)
            return
        self.turn = (self.turn + 1) % len(self.hosts)
        addresses = [(host, SENTINEL_PORT) for host in self.hosts[self.turn:] + self.hosts[:self.turn]]
        sentinel = redis.Sentinel(addresses, socket_timeout=TIMEOUT_SECONDS, socket_connect_timeout=TIMEOUT_SECONDS)
        self.client = sentinel.master_for("mymaster")

    def ask(self, *command: Any) -> Any:
        """Repeats a command until it is acknowledged; with WAIT, also by a replica."""
        end = time.monotonic() + START_SECONDS
        while time.monotonic() < end:
            pipeline = self.client.pipeline(transaction=False).execute_command(*command)
            if self.is_waiting:
                pipeline.wait(1, WAIT_MILLISECONDS)
            try:
                reply, *replicas = pipeline.execute()
                if replicas != [0]:
                    return reply
                problem = "no replica has it"
            except redis.RedisError as error:
                problem = str(error)
            self.client.connection_pool.disconnect()
            time.sleep(RETRY_SECONDS)
            self.connect()
        raise Unfit(f"{command[0]} still fails after {START_SECONDS} s: {problem}")

    def work(self, stop: threading.Event) -> None:
        for old in self.old:
            for command, acknowledged in (("SET", f"{old}new", VALUE, "EX", "3600"), self.logins), (("DEL", old), self.logouts):
                if stop.wait(random.uniform(0, 2 * PACE_SECONDS)):
                    return
                began = time.monotonic()
                self.ask(*command)
                self.ends.append(time.monotonic())
                self.seconds.append(self.ends[-1] - began)
                acknowledged.append(command[1])
        raise Unfit("the run took so long that no session is left to log out")

    def save_late(self, key: str, *flags: str) -> int:
        """Loads a session, logs it out, and saves it. Returns 1 if that revives it."""
        self.ask("SET", key, VALUE)
        loaded = self.ask("GET", key)
        self.ask("DEL", key)
        if not loaded or self.ask("EXISTS", key):
            raise Unfit("the login or logout before a late save had no effect")
        self.ask("SET", key, loaded, *flags)
        return self.ask("EXISTS", key)
