"""Django with sessions in its cache. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from gate import pass_gate

guide = runpy.run_path("settings")


def form(request: HttpRequest) -> HttpResponse:
    request.session["token"] = request.META["QUERY_STRING"]
    return HttpResponse()


def login(request: HttpRequest) -> HttpResponse:
    request.session.cycle_key()
    request.session.update({"user": request.META["QUERY_STRING"], "count": 0})
    return HttpResponse(request.session.get("token", ""))


def count(request: HttpRequest) -> HttpResponse:
    if "user" not in request.session:
        return HttpResponse(status=401)
    pass_gate()
    request.session["count"] += 1
    return HttpResponse(f"{request.session['user']} {request.session['count']}")


def logout(request: HttpRequest) -> HttpResponse:
    request.session.flush()
    return HttpResponse()


def tracked_login(request: HttpRequest) -> HttpResponse:
    response = login(request)
    guide["track_session"](request.session["user"], request.session, is_login=True)
    return response


def new_id(request: HttpRequest) -> HttpResponse:
    user = request.session["user"]
    pass_gate()
    request.session.cycle_key()
    guide["track_session"](user, request.session)
    return HttpResponse()


def everywhere(request: HttpRequest) -> HttpResponse:
    guide["log_out_everywhere"](request.session["user"])
    return logout(request)


urlpatterns = [path(view.__name__, view) for view in (form, login, count, logout, tracked_login, new_id, everywhere)]
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    **{name: value for name, value in guide.items() if name.isupper()},
)
application = get_wsgi_application()
