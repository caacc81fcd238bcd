"""Checks docs/operations/erasure.md: searches for one person's data before and after each step."""
import re
import uuid

import requests  # type: ignore[import]
from deployment import NODES, expect_status
from disks import contents
from harness import expect, say, wait_until
from pages import CODE
from website import Site, expect_equal

SUBJECT = "erika-mustermann"
HOME, AWAY, LATE = "203.0.113.77", "2001:db8:77::77", "198.51.100.77"
AGENT, DEVICE, LABEL, REASON, ACTOR = "Quokka/7.7", "Erika's tablet", "Atlantis", "left in a taxi", "her-sister"
THIEF = "198.18.77.77"
# It repeats itself, so only a search that decompresses finds it.
FIELD = "diary " * 1000
DATA = {HOME, AWAY, LATE, THIEF, AGENT, DEVICE, LABEL, REASON, ACTOR, FIELD}
# Stored only as a hash.
DEVICE_ID = "installation-7777"
KEY_VALUE = "a Redis value about Erika"


def expect_found(text: bytes, wanted: set[str], where: str) -> None:
    found = {each[:20] for each in DATA | {DEVICE_ID} if each.encode() in text}
    expect_equal(found, {each[:20] for each in wanted}, f"personal data in {where}")


def live(site: Site) -> list[str]:
    """Leaves DATA in sessions, tombstones and events. Returns all ids."""
    ids = [site.api("sessions", subject=SUBJECT, ip=HOME, place="DE", agent=AGENT, device=DEVICE, fields={"notes": FIELD},
                    device_id=f"{DEVICE_ID}-{number}")["id"] for number in range(3)]
    for address, label in [(HOME, "DE"), (AWAY, LABEL)] * 2:
        site.api("sessions/validate", id=ids[0], ip=address, place=label)
    ids.append(site.api("sessions/rotate", id=ids[1])["id"])
    site.api("sessions/revoke", token=ids[2], reason=REASON, by=ACTOR)
    site.ask("SESSION", "VALIDATE", ids[2], "IP", LATE)
    copy = own = site.api("sessions", subject=SUBJECT, refresh=True, ip=HOME, device=DEVICE)
    for _ in range(2):
        copy = site.api("sessions/refresh", refresh_token=copy["refresh_token"], ip=THIEF)
    site.ask("SESSION", "REFRESH", own["refresh_token"], "IP", HOME)
    site.ask("SET", "profile", KEY_VALUE)
    return ids


def shown(site: Site, node: str, ids: list[str]) -> bytes:
    """Returns the replies and pages of a node. The browser first presents its ids again, which must leave no new trace."""
    commands = [f"SESSION VALIDATE {each} IP {HOME} NOTOUCH" for each in ids] + [f"SESSION GET {each}" for each in ids]
    commands += [f"SESSION VALIDATE {ids[-1]} IP {HOME}", f"SESSION LIST {SUBJECT}", f"SESSION HISTORY {SUBJECT}",
                 "SESSION EVENTS * AFTER 0 COUNT 1000", "HOLDFAST EVENTS AFTER 0 COUNT 1000", "INFO everything", "SLOWLOG GET"]
    text = str([site.ask(*command.split(), node=node) for command in commands])
    with requests.Session() as browser:
        browser.auth, browser.headers["X-Holdfast"] = ("operator", site.passwords["operator"]), "dashboard"
        url = f"http://127.0.0.1:740{node[1]}/"
        replies = [browser.get(url + path, timeout=30)
                   for path in ("dashboard/events", "dashboard/history", "", "status", "cluster", "metrics")]
        for path in ("sessions/list", "sessions/history"):
            replies += [browser.post(url + path, SUBJECT, timeout=30),
                        browser.post(f"{url}v1/{path}", json={"subject": SUBJECT}, timeout=30)]
        replies.append(browser.post(url + "v1/events", json={"after": "0", "count": 1000}, timeout=30))
    for reply in replies:
        expect_status(reply, 200, reply.url)
    return text.encode() + b"".join(reply.content for reply in replies)


def follow(site: Site, line: str, **values: str) -> None:
    """Runs a command of the page."""
    values |= {"SUBJECT": SUBJECT, "CONFIG": "cluster.yaml"}
    site.run("sh", "-c", re.sub(r"\b[A-Z]{3,}\b", lambda word: values[word[0]], line))


def restore(site: Site, backup: str) -> None:
    site.wipe()
    site.config.write_text(re.sub(r"(?m)^cluster-id:.*", f"cluster-id: {uuid.uuid4()}", site.config.read_text()))
    for node in NODES:
        follow(site, f"holdfast restore {backup} --end-all --config CONFIG --node {node} --data data-dir/{node}")
    site.start()
    site.wait_for_nodes()


def try_erasure(site: Site) -> None:
    (line,) = CODE["erasure"]
    forget, backup = f"{line} --config CONFIG", "holdfast backup FILE --config CONFIG"
    ids, bystander = live(site), site.api("sessions", subject="bystander")["id"]
    disks = site.data
    follow(site, backup, FILE="before")
    expect_found(contents(site.work / "before"), DATA, "the backup before FORGET")
    for node in NODES:
        expect_found(shown(site, node, ids), DATA, f"the replies of {node} before FORGET")

    with site.failure("crash", "n3"):
        follow(site, forget)
        for node in NODES[:2]:
            expect_found(shown(site, node, ids), set(), f"the replies of {node}")
    applied = sum(site.indexes("applied"))
    wait_until(lambda: sum(site.indexes("applied", "n3")) >= applied, "n3 has not caught up")
    expect_found(shown(site, "n3", ids), set(), "the replies of a node that was offline")
    expect_equal([str(site.ask(*command.split(), "AFTER", 0, "COUNT", 1000)).count(SUBJECT)
                  for command in ("SESSION EVENTS *", "HOLDFAST EVENTS")], [0, 1], "events with the subject")
    expect_found(contents(site.logs), set(), "the nodes' log messages")
    say(f"ok: every node shows {len(DATA)} personal texts before FORGET, and none after it")

    for node in NODES:
        expect_found(contents(disks / node / "log.db"), DATA, f"the log of {node}")
    expect_found(b"".join(map(contents, disks.glob("*/snapshots"))), DATA, "the snapshots")
    follow(site, backup, FILE="after")
    expect_found(contents(site.work / "after"), set(), "the backup after FORGET")
    say("ok: logs, snapshots and the earlier backup still have them all; a new backup has none")

    # So that half a day passes in seconds.
    site.config.write_text(site.config.read_text() + "snapshot: {interval: 5s}\n")
    for node in NODES:
        with site.failure("crash", node):
            pass
    wait_until(lambda: contents(site.logs).count(b"erased data has left the disk") >= 2 * len(NODES), "no round ends")
    for node in NODES:
        text = contents(disks / node)
        expect_found(text, set(), f"the directory of {node}")
        expect(KEY_VALUE.encode() in text and SUBJECT.encode() in text, "the search misses what the page says remains")
    site.api("sessions/validate", id=bystander)
    expect_equal(site.api("sessions", subject=SUBJECT, device_id=f"{DEVICE_ID}-0")["device_status"], "first", "an old device")
    say("ok: after the interval no file has any, and others stay logged in")

    restore(site, "before")
    expect(AWAY.encode() in shown(site, "n1", ids), "the earlier backup brings no event back")
    follow(site, forget)
    expect_found(shown(site, "n1", ids), set(), "the replies after a second FORGET")
    say("ok: the earlier backup brings data back, until FORGET is repeated")
