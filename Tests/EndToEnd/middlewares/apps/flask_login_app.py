"""The Flask application, with the login and logout of Flask-Login."""
# mypy: disable-error-code="import"
import flask_app
from flask import flash, request
from flask_login import LoginManager, UserMixin, login_required, login_user, logout_user


class Account(UserMixin):
    def __init__(self, name: str) -> None:
        self.id = name


def login() -> str:
    login_user(Account(request.query_string.decode()))
    return flask_app.login()


def logout() -> str:
    logout_user()
    flash("Logged out.")
    return ""


application = flask_app.application
LoginManager(application).user_loader(Account)
application.view_functions.update(login=login, logout=logout, count=login_required(flask_app.count))
