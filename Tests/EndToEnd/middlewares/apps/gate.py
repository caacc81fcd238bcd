"""Holds a request for as long as the test wants. See User.held_request in users.py."""
import contextlib
import os
import time


def pass_gate() -> None:
    with contextlib.suppress(FileNotFoundError):
        os.rename("hold", "held")
        while os.path.exists("held"):
            time.sleep(0.05)
