"""Lets a request load its session before a logout and save it afterwards, and then logs the same browser in again."""
import contextlib
import copy
import pathlib

from harness import Failed, expect
from users import User, is_valid


def next_login(user: User) -> str:
    """Returns whether this browser can log in, in the words of the guide."""
    with contextlib.suppress(Failed):
        user.log_in_by_form()
        user.count()
        return "at once"
    return "fails"


def login_with_old_cookie(user: User) -> str:
    """A browser keeps its cookie if the logout's reply is lost, or if the session is ended from elsewhere."""
    user.log_in()
    user.count()
    copy.deepcopy(user).log_out()
    return next_login(user)


class Race(contextlib.ExitStack):
    """One browser's race, in two steps so that a node can be killed between them."""

    def __init__(self, user: User, folder: pathlib.Path) -> None:
        super().__init__()
        self.user, self.folder = user, folder
        self.before_logout = user

    def load_and_log_out(self) -> None:
        """The user must be logged in."""
        self.user.count()
        self.before_logout = copy.deepcopy(self.user)
        self.enter_context(self.user.held_request(self.folder))
        # If the logout needs the request's lock, it waits here until the lock expires.
        self.user.log_out()
        expect(not is_valid(self.user), "the browser is still logged in after the logout")

    def save(self) -> None:
        self.close()

    def outcome(self) -> str:
        # The late reply may have given the browser another cookie.
        return "undone" if is_valid(self.before_logout) or is_valid(self.user) else "holds"
