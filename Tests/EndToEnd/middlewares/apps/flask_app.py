"""Flask with Flask-Session. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from flask import Flask, request, session
from gate import pass_gate

application = Flask(__name__)
runpy.run_path("settings", {"app": application})


@application.route("/form")
def form() -> str:
    session["token"] = request.query_string.decode()
    return ""


@application.route("/login")
def login() -> str:
    session.update(_user_id=request.query_string.decode(), count=0)
    application.session_interface.regenerate(session)  # type: ignore[attr-defined]
    return session.get("token", "")


@application.route("/count")
def count() -> tuple[str, int]:
    if "_user_id" not in session:
        return "", 401
    pass_gate()
    session["count"] += 1
    return f"{session['_user_id']} {session['count']}", 200


@application.route("/logout")
def logout() -> str:
    session.clear()
    return ""
