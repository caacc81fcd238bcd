"""Lets the test hold a request (see User.held_request in users.py), and choose its address."""
import contextlib
import os
import time
from collections.abc import Callable
from typing import Any


def pass_gate() -> None:
    with contextlib.suppress(FileNotFoundError):
        os.rename("hold", "held")
        while os.path.exists("held"):
            time.sleep(0.05)


def behind_proxy(application: Callable[..., Any]) -> Callable[..., Any]:
    return lambda environ, respond: application(
        environ | {"REMOTE_ADDR": environ.get("HTTP_X_FORWARDED_FOR", environ["REMOTE_ADDR"])}, respond
    )
