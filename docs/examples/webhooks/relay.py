"""relay.py CURSOR-FILE RECEIVER-URL NODE-URL...: relays events as Standard Webhooks. See docs/guides/webhooks.md."""
import base64
import datetime
import hmac
import json
import os
import pathlib
import sys
import time
from typing import Any

import requests  # type: ignore[import]

KINDS = {"new-device", "two-places", "reused"}
CURSOR, RECEIVER, NODES = pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3:]
KEY = base64.b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))
LOGIN = (os.environ["HOLDFAST_USER"], os.environ["HOLDFAST_PASSWORD"]) if "HOLDFAST_USER" in os.environ else None
# The webhook ids since the saved cursor. Repeating them at each retry would use up a receiver's rate limit.
delivered: set[str] = set()


def post(url: str, **options: Any) -> requests.Response:
    reply = requests.post(url, timeout=15, allow_redirects=False, **options)
    if reply.status_code >= 300:
        raise OSError(f"{url} replied {reply.status_code} {reply.text:.200}")
    return reply


def kind(event: dict[str, Any]) -> str:
    # Other events of the kind 'used-after-end' come from clients that have not noticed their logout.
    is_reuse = event["kind"] == "used-after-end" and event.get("reason") in ("refreshed", "rotated")
    return "reused" if is_reuse else event["kind"]


def deliver(event: dict[str, Any]) -> None:
    # Each shard group counts its own ids, so an id is unique only with the handle.
    name, now = f"{event['handle']}_{event['id']}", str(int(time.time()))
    if name in delivered:
        return
    at = datetime.datetime.fromtimestamp(event["at"] / 1000, datetime.UTC).isoformat()
    body = json.dumps({"type": "session." + kind(event).replace("-", "_"), "timestamp": at, "data": event})
    signature = base64.b64encode(hmac.digest(KEY, f"{name}.{now}.{body}".encode(), "sha256")).decode()
    post(RECEIVER, data=body, headers={"Content-Type": "application/json", "webhook-id": name,
                                       "webhook-timestamp": now, "webhook-signature": f"v1,{signature}"})
    delivered.add(name)


while True:
    try:
        cursor = CURSOR.read_text() if CURSOR.exists() else "$"
        page = post(f"{NODES[0]}/v1/events", json={"after": cursor, "count": 100}, auth=LOGIN).json()
        if page["lost"]:
            print(f"events of {page['lost']} shard groups were lost", file=sys.stderr)
        for event in page["events"]:
            if kind(event) in KINDS and event["subject"]:  # SESSION FORGET leaves events without a subject.
                deliver(event)
        # Saved last, so a crash repeats events instead of skipping them.
        with open(f"{CURSOR}.new", "wb", buffering=0) as file:
            file.write(page["cursor"].encode())
            os.fsync(file)
        os.replace(f"{CURSOR}.new", CURSOR)
        delivered.clear()
        time.sleep(0 if page["events"] else 1)
    except OSError as error:
        print(f"retrying: {error}", file=sys.stderr)
        NODES.append(NODES.pop(0))
        time.sleep(2)
