"""Checks the code of log-out-everywhere.md, which attaches the middleware's key to its user.

Each application runs twice, with the code and without it: the second gives logins that are older than the code. A user's
name is a number, which is also the subject. Besides the paths of users.py, the applications have:

    /handle          the session's field `handle`; changes nothing
    /new_id          gives the session a new id
    /remember?NAME   a login with "remember me", if the framework has that
    /act?NAME        acts as that user; Django has the paths of django-hijack instead
"""
import contextlib
import copy
import dataclasses
import email.utils
import itertools
import pathlib
import re
import time
from collections.abc import Callable
from typing import Any

import guide
import stores
from applications import APPLICATIONS, Site, Start, django, node, php, python
from harness import expect
from races import next_login
from resp import Reply
from users import User, is_valid

PORT, OLDER_PORT = 18019, 18020
ADDRESSES = {"phone": "192.0.2.1", "laptop": "198.51.100.7", "tablet": "203.0.113.9"}
# Holdfast refuses an address that is too long, so ATTACH fails and all other commands work.
BAD_ADDRESS = {"X-Forwarded-For": "x" * 300}
NUMBERS = itertools.count(1000)
DAY = 86400


def new_name() -> str:
    return str(next(NUMBERS))


def entries(reply: Reply) -> dict[str, Any]:
    return {key.value.decode(): value.value for key, value in zip(reply.value[::2], reply.value[1::2], strict=True)}


def expect_logged_out(cause: str, *users: User) -> None:
    expect(not any(map(is_valid, users)), f"a device is logged in after {cause}")


def fails(user: User, path: str) -> bool:
    """Sends a request whose ATTACH is refused."""
    return user.receive(path, user.send("GET", path, None, BAD_ADDRESS), may_fail=True).status == 500


def cookie_seconds(user: User) -> float:
    """Returns how long the browser keeps its most lasting cookie after it closes."""
    dates = [date for name in user.cookies for date in re.findall(r"(?i)expires=([^;]+)", user.cookie_headers[name])]
    return max((email.utils.parsedate_to_datetime(date).timestamp() - time.time() for date in dates), default=0)


def hijack(admin: User, name: str) -> None:
    admin.cookies["csrftoken"] = token = "x" * 32
    admin.request("/acquire/", {"csrfmiddlewaretoken": token, "user_pk": name})


def impersonate(admin: User, name: str) -> None:
    admin.request(f"/act?{name}")


@dataclasses.dataclass
class Recipe:
    start: Start
    headings: list[str]
    can_remember: bool = False
    act: Callable[[User, str], None] | None = None
    more_settings: str = ""


LARAVEL = Recipe(php("laravel_recipe.php"), ["Laravel", "The service provider"], can_remember=True, act=impersonate)
RECIPES = {
    "django": [Recipe(django("django_recipe"), ["Django"], act=hijack)],
    "django-redis": [Recipe(django("django_recipe"), ["Django"], act=hijack)],
    "flask-login": [Recipe(python("flask_recipe"), ["Flask", "Flask-Login"], can_remember=True)],
    "express": [Recipe(node("express_recipe.js"), ["Express"])],
    # Holdfast does not recognize an encrypted session, so only ATTACH protects it.
    "laravel": [LARAVEL, dataclasses.replace(LARAVEL, more_settings="SESSION_ENCRYPT=true\n")],
}


@dataclasses.dataclass
class Trial:
    recipe: Recipe
    folder: pathlib.Path
    address: int

    def ask(self, *command: object) -> Any:
        reply = stores.ask(self.address, *command)
        expect(reply.kind != "-", f"{command}: {reply}")
        return reply.value

    def device(self, name: str, agent: str, login: str = "/login", port: int = PORT) -> User:
        """Logs in at `port`. All later requests go to the application with the code."""
        user = User(port, name)
        user.headers = {"User-Agent": agent, "X-Forwarded-For": ADDRESSES[agent]}
        user.request(f"{login}?{name}")
        user.port = PORT
        return user

    def expect_devices(self, name: str, *agents: str) -> None:
        sessions = map(entries, self.ask("SESSION", "LIST", name))
        found = sorted((each["agent"].decode(), each["ip"].decode(), int(each["attached"])) for each in sessions)
        expect(found == sorted((agent, ADDRESSES[agent], 1) for agent in agents), f"SESSION LIST has {found}, not {agents}")

    def revoke_all(self, name: str, count: int, *options: str) -> None:
        ended = int(self.ask("SESSION", "REVOKEALL", name, *options))
        expect(ended == count, f"REVOKEALL has ended {ended} sessions, not {count}")

    def check_everywhere(self) -> None:
        name = new_name()
        phone, laptop, stranger = self.device(name, "phone"), self.device(name, "laptop"), self.device(new_name(), "tablet")
        self.expect_devices(name, "phone", "laptop")
        phone.request("/new_id")
        self.expect_devices(name, "phone", "laptop")
        phone.check_updates()
        before_logout = copy.deepcopy(laptop)
        with laptop.held_request(self.folder):
            self.revoke_all(name, 2)
        expect_logged_out("a logout everywhere", laptop, before_logout, phone)
        self.expect_devices(name)
        expect(is_valid(stranger), "the logout everywhere has ended another user's session")
        for user in (phone, laptop):
            expect(next_login(user) == "at once", "a revoked device cannot log in with its old cookie")
        self.expect_devices(name, "phone", "laptop")

    def check_logout(self) -> None:
        name = new_name()
        phone, laptop = self.device(name, "phone"), self.device(name, "laptop")
        before_logout = copy.deepcopy(laptop)
        with laptop.held_request(self.folder):
            copy.deepcopy(laptop).log_out()
        expect_logged_out("its logout and a late save", laptop, before_logout)
        expect(is_valid(phone), "a logout has ended the session of another device")
        self.expect_devices(name, "phone")
        kinds = [entries(event)["kind"] for event in entries(Reply("*", self.ask("SESSION", "HISTORY", name)))["events"]]
        expect((kinds.count(b"created"), kinds.count(b"revoked")) == (2, 1), f"two logins and a logout have the events {kinds}")
        expect(next_login(laptop) == "at once", "a device cannot log in after its logout and a late save")

    def check_handles(self) -> None:
        name = new_name()
        phone, laptop, tablet = (self.device(name, agent) for agent in ADDRESSES)
        self.ask("SESSION", "REVOKE", tablet.request("/handle").text, "SUBJECT", name)
        expect_logged_out("REVOKE with its handle", tablet)
        self.expect_devices(name, "phone", "laptop")
        self.revoke_all(name, 1, "EXCEPT", phone.request("/handle").text)
        expect_logged_out("a logout of the other devices", laptop)
        expect(is_valid(phone), "EXCEPT has not kept its session")

    def check_older_login(self) -> None:
        name = new_name()
        phone = self.device(name, "phone", port=OLDER_PORT)
        expect(fails(phone, "/handle"), "a page of an older login hides an error of ATTACH")
        self.expect_devices(name)
        phone.request("/handle")
        self.expect_devices(name, "phone")
        phone.count()
        self.revoke_all(name, 1)
        expect_logged_out("a logout everywhere of an older login", phone)

    def check_error(self) -> None:
        user = User(PORT, new_name())
        user.request("/form?token")
        expect(fails(user, f"/login?{user.name}"), "a login hides an error of ATTACH")
        expect_logged_out("a login whose ATTACH has failed", user)
        user.log_in()
        expect(not fails(user, "/count") and is_valid(user), "a session is attached again at its next request")

    def stored_seconds(self, user: User) -> int:
        handle = user.request("/handle").text.encode()
        key = next(key.value for key in self.ask("KEYS", "*") if self.ask("SESSION", "KEY", key.value) == handle)
        return int(self.ask("TTL", key))

    def check_remember(self) -> None:
        name = new_name()
        phone, laptop = self.device(name, "phone"), self.device(name, "laptop", "/remember")
        for user in (phone, laptop):
            user.count()
        expect(cookie_seconds(phone) < DAY, "the browser keeps a login without 'remember me'")
        expect(min(cookie_seconds(laptop), self.stored_seconds(laptop)) > 29 * DAY, "a login with 'remember me' ends early")
        older = self.device(name, "tablet", "/remember", OLDER_PORT)
        # A copy, because the code deletes the "remember me" cookie, which a thief would keep.
        copy.deepcopy(older).count()
        self.expect_devices(name, *ADDRESSES)
        self.revoke_all(name, 3)
        # A new login must not make the other devices' cookies valid again.
        self.device(name, "phone", "/remember")
        expect_logged_out("a logout everywhere with 'remember me'", laptop, older)
        older.port = OLDER_PORT
        expect(is_valid(older), "the 'remember me' cookie does not work without the code either")

    def check_acting(self, act: Callable[[User, str], None]) -> None:
        for revokes_admin in (True, False):
            admin, name = new_name(), new_name()
            phone, laptop = self.device(name, "phone"), self.device(admin, "laptop")
            act(laptop, name)
            laptop.name = name
            laptop.count()
            self.expect_devices(admin, "laptop")
            self.expect_devices(name, "phone", "laptop")
            self.revoke_all(*((admin, 1) if revokes_admin else (name, 2)))
            expect_logged_out("a logout everywhere while an administrator acts as a user", laptop)
            expect(is_valid(phone) == revokes_admin, "the user's own session must end only with the user's REVOKEALL")
            self.expect_devices(admin)

    def run(self) -> None:
        self.check_everywhere()
        self.check_logout()
        self.check_handles()
        self.check_older_login()
        self.check_error()
        if self.recipe.can_remember:
            self.check_remember()
        if self.recipe.act:
            self.check_acting(self.recipe.act)


def check(name: str, tools: pathlib.Path, work: pathlib.Path, address: int) -> None:
    """Runs instances of its own: in the others, ATTACH would hide a session that Holdfast does not recognize."""
    for number, recipe in enumerate(RECIPES[name]):
        with contextlib.ExitStack() as stack:
            for port in (OLDER_PORT, PORT):
                headings = recipe.headings if port == PORT else []
                site = Site(tools, work / str(number) / str(port), port)
                site.folder.mkdir(parents=True)
                (site.folder / "settings").write_text(APPLICATIONS[name].settings(address) + recipe.more_settings)
                (site.folder / "recipe").write_text("".join(guide.code(heading, guide.RECIPE) for heading in headings))
                stack.enter_context(recipe.start(site))
            Trial(recipe, site.folder, address).run()
