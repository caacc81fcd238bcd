"""Lets one user view a page, and another log out, while the proxy or a majority of the nodes is down."""
import contextlib
import copy

from harness import Failed, expect
from users import User, is_valid

# Longer than the timeouts of clients, and less than a user's patience. Behind the proxy, requests wait until the outage ends.
OUTAGE_SECONDS = 25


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

    def check(self) -> None:
        """The nodes must be back."""
        expect(is_valid(self.reader), "a user who has viewed a page is logged out")
        expect(not (self.is_logout_confirmed and is_valid(self.before_logout)), "a confirmed logout is lost")
