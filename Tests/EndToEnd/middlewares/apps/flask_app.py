"""Flask with Flask-Session. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from flask import Flask, request, session
from gate import pass_gate

application = Flask(__name__)
settings = runpy.run_path("settings", {"app": application})


@application.route("/form")
def form() -> str:
    session["token"] = request.query_string.decode()
    return ""


@application.route("/login")
def login() -> str:
    session.update(user=request.query_string.decode(), count=0)
    application.session_interface.regenerate(session)  # type: ignore[attr-defined]
    return session.get("token", "")


@application.route("/count")
def count() -> tuple[str, int]:
    if "user" not in session:
        return "", 401
    pass_gate()
    session["count"] += 1
    return f"{session['user']} {session['count']}", 200


@application.route("/logout")
def logout() -> str:
    session.clear()
    return ""


@application.route("/tracked_login")
def tracked_login() -> str:
    token = application.view_functions["login"]()
    settings["track_session"](session["user"], session, is_login=True)
    return token


@application.route("/new_id")
def new_id() -> str:
    pass_gate()
    application.session_interface.regenerate(session)  # type: ignore[attr-defined]
    settings["track_session"](session["user"], session)
    return ""


@application.route("/everywhere")
def everywhere() -> str:
    settings["log_out_everywhere"](session["user"])
    return application.view_functions["logout"]()
