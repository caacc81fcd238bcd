"""Histories with one wrong reply, for `scripts/chaos SCENARIO --falsify`: a checker that misses one is none."""
import collections
import copy


def falsified(lines):
    """Yields what is wrong, and the history."""
    objects = collections.defaultdict(list)
    for place, line in enumerate(lines):
        objects[line["object"].split("-")[0], line["object"]].append((place, line))
    for what, kind, find in WAYS:
        for (found, _), history in objects.items():
            change = found == kind and find(sorted(history, key=lambda each: each[1]["called"]))
            if change:
                place, reply = change
                wrong = copy.copy(lines)
                wrong[place] = {**lines[place], "reply": reply}
                yield what, wrong
                break
        else:
            raise AssertionError(f"the history has no place for: {what}")


def stale_read(history):
    """The last read of a key returns an older value, though a newer one was acknowledged in between."""
    if any("returned" not in line for _, line in history):
        return None
    place, last = history[-1]
    written = [line for _, line in history if line["call"][0] == "set"]
    latest = max((line["returned"] for _, line in history[:-1]), default=0)
    if len(written) < 3 or last["call"] != ["get"] or last["called"] < latest:
        return None
    return place, ["value", written[0]["call"][1]]


def lost_append(history):
    """The last read of a list lacks its last value."""
    place, last = history[-1]
    return (place, last["reply"][:-1]) if last["call"] == ["read"] and len(last.get("reply", [])) > 5 else None


def revived_session(history):
    """A session is valid long after it was revoked."""
    revoked = {}
    for place, line in history:
        call, reply = line["call"], line.get("reply")
        if call[0] == "look" and reply == ["revoked"] and revoked.get(call[1], line["called"]) < line["called"]:
            return place, ["valid"]
        if call[0] == "revoke" and reply == ["count", 1]:
            revoked[call[1]] = line["returned"]
    return None


def login_above_limit(history):
    """A login is refused by the limit, and the client is told that it was not."""
    for place, line in history:
        if line.get("reply") == ["limit"]:
            return place, ["created", 1]
    return None


def old_fence(history):
    """A lock is granted with the number of an earlier grant."""
    grants = [(place, line) for place, line in history if line.get("reply", [""])[0] == "granted"]
    return (grants[-1][0], grants[0][1]["reply"]) if len(grants) > 2 else None


def forked_refresh(history):
    """A repeat of a refresh gets another pair, though it comes at once."""
    seen = {}
    for place, line in history:
        if line["call"][0] == "refresh" and line.get("reply", [""])[0] == "pair":
            first = seen.setdefault(line["reply"][1], line)
            if first is not line and line["returned"] - first["called"] < 100_000_000:
                return place, ["pair", 1_000_000]
    return None


def unnoticed_theft(history):
    """A stolen refresh token is taken for one that never existed."""
    return next(((place, ["unknown"]) for place, line in history if line.get("reply") == ["reused"]), None)


WAYS = [
    ("a stale read", "register", stale_read),
    ("a lost append", "list", lost_append),
    ("a revived session", "subject", revived_session),
    ("a login above the limit", "subject", login_above_limit),
    ("an old fencing number", "lock", old_fence),
    ("a forked refresh", "phone", forked_refresh),
    ("an unnoticed theft", "phone", unnoticed_theft),
]
