"""Checks the code of log-out-everywhere.md, which keeps a native session beside the middleware's.

Besides the paths of users.py, whose /login stands for a login older than the recipe, the applications have:

    /native_login?NAME   a login with the recipe
    /native_logout       a logout with the recipe that keeps its key, so that no rule helps
    /slow, /slow?new_id  saves the session after the gate, the latter under a new id
    /everywhere          SESSION REVOKEALL, and nothing else
"""
import copy
import itertools

from applications import Site
from harness import expect
from resp import Reply
from stores import ADDRESS, ask
from users import User, is_valid

SLOW_PATHS = ("/slow", "/slow?new_id")
ADDRESSES = {"phone": "192.0.2.1", "laptop": "198.51.100.7", "tablet": "203.0.113.9"}
NUMBERS = itertools.count()


def new_name() -> str:
    return f"dave{next(NUMBERS)}"


def device(site: Site, name: str, agent: str, login: str = "/native_login", slow_path: str = "/slow") -> User:
    user = User(site.port, name)
    user.headers = {"User-Agent": agent, "X-Forwarded-For": ADDRESSES[agent]}
    user.slow_path = slow_path
    user.request(f"{login}?{name}")
    return user


def entries(reply: Reply) -> dict[str, Reply]:
    return {key.value.decode(): value for key, value in zip(reply.value[::2], reply.value[1::2], strict=True)}


def expect_devices(name: str, *agents: str) -> None:
    sessions = map(entries, ask(ADDRESS, "SESSION", "LIST", name).value)
    found = sorted(tuple(each[field].value.decode() for field in ("agent", "ip", "policy")) for each in sessions)
    expect(found == sorted((agent, ADDRESSES[agent], "web") for agent in agents), f"SESSION LIST has {found}, not {agents}")


def expect_logged_out(what: str, *users: User) -> None:
    expect(not any(map(is_valid, users)), f"a device is logged in after {what}")


def check_everywhere(site: Site, slow_path: str) -> None:
    name = new_name()
    phone, laptop = device(site, name, "phone"), device(site, name, "laptop", slow_path=slow_path)
    stranger = device(site, new_name(), "tablet")
    expect_devices(name, "phone", "laptop")
    phone.count()
    laptop.count()
    before_logout = copy.deepcopy(laptop)
    # No other request of the laptop meanwhile: it would delete the key, and the rule would drop the late save.
    with laptop.held_request(site.folder):
        phone.request("/everywhere")
    expect_logged_out(f"a logout everywhere during {slow_path}", laptop, before_logout, phone)
    expect_devices(name)
    expect(is_valid(stranger), "the logout everywhere has ended another user's session")
    for user in (phone, laptop):
        user.request(f"/native_login?{name}")
        user.count()
    expect_devices(name, "phone", "laptop")


def check_logout(site: Site, login: str, slow_path: str) -> None:
    """After an older login, neither the slow request nor the logout finds a native id in the session."""
    name = new_name()
    phone, laptop = device(site, name, "phone"), device(site, name, "laptop", login, slow_path)
    before_logout = copy.deepcopy(laptop)
    with laptop.held_request(site.folder):
        copy.deepcopy(laptop).request("/native_logout")
    expect_logged_out(f"{login} and a logout that keeps its key during {slow_path}", laptop, before_logout)
    expect(is_valid(phone), "a logout has ended the session of another device")
    expect_devices(name, "phone")


def check_older_login(site: Site) -> None:
    name = new_name()
    phone, laptop = device(site, name, "phone", "/login"), device(site, name, "laptop", "/login")
    expect_devices(name)
    phone.check_updates()
    expect_devices(name, "phone")
    before_logout = copy.deepcopy(laptop)
    with laptop.held_request(site.folder):
        expect_devices(name, "phone", "laptop")
        phone.request("/everywhere")
        # The stored session still lacks its native id, and must not get another.
        expect_logged_out("a logout everywhere that overtakes the adoption of its login", before_logout)
    expect_logged_out("the late save of an adopted login", laptop, before_logout, phone)
    expect_devices(name)


def check_unsaved_id(site: Site) -> None:
    """The first request has adopted an older login, but the stored session lacks the id."""
    name = new_name()
    laptop = device(site, name, "laptop", "/login")
    elsewhere = copy.deepcopy(laptop)
    elsewhere.headers = {"User-Agent": "phone", "X-Forwarded-For": ADDRESSES["phone"]}
    with laptop.held_request(site.folder):
        expect(is_valid(elsewhere), "an older login ends if it changes its address before its id is saved")
    expect(is_valid(laptop), "an older login ends after its id is saved")
    expect_devices(name, "laptop")


def check_parallel_adoption(site: Site) -> None:
    laptop = device(site, new_name(), "laptop", "/login")
    laptop.count_in_parallel()
    expect_devices(laptop.name, "laptop")
    expect(is_valid(laptop), "parallel requests of an older login log it out")


def check_error(site: Site, login: str) -> None:
    """Holdfast refuses an address that is too long. That fails VALIDATE, or after an older login CREATE."""
    user = device(site, new_name(), "phone", login)
    page = user.receive("/count", user.send("GET", "/count", None, {"X-Forwarded-For": "x" * 300}), may_fail=True)
    expect(page.status == 503, f"after {login}, an error of the store has the status {page.status}")
    expect(is_valid(user), f"after {login}, an error of the store logs the user out")


def check_theft(site: Site) -> None:
    owner = device(site, new_name(), "phone")
    thief = copy.deepcopy(owner)
    thief.headers["X-Forwarded-For"] = ADDRESSES["laptop"]
    for user in (thief, owner, thief):
        user.count()
    events = entries(ask(ADDRESS, "SESSION", "HISTORY", owner.name))["events"].value
    kinds = [entries(event)["kind"].value for event in events]
    expect(b"two-places" in kinds, f"a copied cookie causes only the events {kinds}")


def check(site: Site) -> None:
    for slow_path in SLOW_PATHS:
        check_everywhere(site, slow_path)
    for login in ("/native_login", "/login"):
        for slow_path in SLOW_PATHS:
            check_logout(site, login, slow_path)
        check_error(site, login)
    check_older_login(site)
    check_unsaved_id(site)
    check_parallel_adoption(site)
    check_theft(site)
