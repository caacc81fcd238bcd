"""Lets one user view a page, and another log out, while a majority of the nodes is down."""
import contextlib
import copy

from harness import Failed
from users import User, is_valid


class Outage:
    def __init__(self, reader: User, leaver: User) -> None:
        self.reader, self.leaver = reader, leaver
        for user in (reader, leaver):
            user.log_in()
            user.count()
        self.before_logout = copy.deepcopy(leaver)
        self.is_logout_confirmed = False

    def view(self) -> None:
        with contextlib.suppress(Failed):
            self.reader.count()

    def log_out(self) -> None:
        with contextlib.suppress(Failed):
            self.leaver.log_out()
            self.is_logout_confirmed = True

    def outcome(self) -> dict[str, str]:
        """Returns the cells of the guide's table, once the nodes are back."""
        is_lost = self.is_logout_confirmed and is_valid(self.before_logout)
        return {
            "a user who views a page": "stays logged in" if is_valid(self.reader) else "is logged out",
            "a logout": "is lost" if is_lost else "fails",
        }
