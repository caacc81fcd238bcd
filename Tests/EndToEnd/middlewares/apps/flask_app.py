"""Flask with Flask-Session. See users.py and recipe.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from flask import Flask, request, session
from gate import behind_proxy, pass_gate

application = Flask(__name__)
application.wsgi_app = behind_proxy(application.wsgi_app)  # type: ignore[method-assign]
settings = runpy.run_path("settings", {"app": application})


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


@application.route("/native_login")
def native_login() -> str:
    token = application.view_functions["login"]()
    settings["start_native"]()
    return token


@application.route("/native_logout")
def native_logout() -> str:
    settings["revoke"](session)
    del session["_user_id"]
    return ""


@application.route("/slow")
def slow() -> str:
    session["count"] += 1
    pass_gate()
    if "new_id" in request.args:
        application.session_interface.regenerate(session)  # type: ignore[attr-defined]
    return ""


@application.route("/everywhere")
def everywhere() -> str:
    settings["client"].execute_command("SESSION", "REVOKEALL", session["_user_id"])
    return ""
