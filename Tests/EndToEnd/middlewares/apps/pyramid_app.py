"""Pyramid with pyramid_session_redis. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from gate import pass_gate
from pyramid.config import Configurator
from pyramid.request import Request
from pyramid.response import Response


def form(request: Request) -> Response:
    request.session["token"] = request.query_string
    return Response()


def login(request: Request) -> Response:
    request.session.update({"user": request.query_string, "count": 0})
    return Response(request.session.get("token", ""))


def count(request: Request) -> Response:
    if "user" not in request.session:
        return Response(status=401)
    pass_gate()
    request.session["count"] += 1
    return Response(f"{request.session['user']} {request.session['count']}")


def logout(request: Request) -> Response:
    request.session.invalidate()
    return Response()


config = Configurator()
runpy.run_path("settings", {"config": config, "secret": "test"})
for view in (form, login, count, logout):
    config.add_view(view, name=view.__name__)
application = config.make_wsgi_app()
