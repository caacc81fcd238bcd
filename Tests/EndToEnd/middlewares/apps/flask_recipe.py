"""Flask with the login and logout of Flask-Login. See recipe.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from flask import Flask, flash, request, session
from flask_login import LoginManager, UserMixin, current_user, login_required, login_user, logout_user
from gate import behind_proxy, pass_gate


class Account(UserMixin):
    def __init__(self, name: str) -> None:
        self.id = name


application = Flask(__name__)
application.secret_key = "test"
application.wsgi_app = behind_proxy(application.wsgi_app)  # type: ignore[method-assign]
LoginManager(application).user_loader(Account)
runpy.run_path("recipe", runpy.run_path("settings", {"app": application}))


@application.route("/form")
def form() -> str:
    session["token"] = request.query_string.decode()
    return ""


@application.route("/login")
@application.route("/remember")
def login() -> str:
    login_user(Account(request.query_string.decode()), remember=request.path == "/remember")
    return session.get("token", "")


@application.route("/count")
@login_required
def count() -> str:
    pass_gate()
    session["count"] = session.get("count", 0) + 1
    return f"{current_user.id} {session['count']}"


@application.route("/handle")
def handle() -> str:
    return session.get("handle", "")


@application.route("/new_id")
def new_id() -> str:
    application.session_interface.regenerate(session)  # type: ignore[attr-defined]
    return ""


@application.route("/logout")
def logout() -> str:
    logout_user()
    flash("Logged out.")
    return ""
