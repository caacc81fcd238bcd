"""Flask with Flask-Session. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from flask import Flask, request, session

application = Flask(__name__)
runpy.run_path("settings", {"app": application})


@application.route("/login")
def login() -> str:
    session.update(user=request.query_string.decode(), count=0)
    application.session_interface.regenerate(session)
    return ""


@application.route("/count")
def count() -> tuple[str, int]:
    if "user" not in session:
        return "", 401
    session["count"] += 1
    return f"{session['user']} {session['count']}", 200


@application.route("/logout")
def logout() -> str:
    session.clear()
    return ""
