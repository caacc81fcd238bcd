"""Django with sessions in its cache. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from django.conf import settings
from django.contrib.auth import SESSION_KEY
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
    request.session.update({SESSION_KEY: request.META["QUERY_STRING"], "count": 0})
    return HttpResponse(request.session.get("token", ""))


def count(request: HttpRequest) -> HttpResponse:
    if SESSION_KEY not in request.session:
        return HttpResponse(status=401)
    pass_gate()
    request.session["count"] += 1
    return HttpResponse(f"{request.session[SESSION_KEY]} {request.session['count']}")


def logout(request: HttpRequest) -> HttpResponse:
    request.session.get(SESSION_KEY)  # as django.contrib.auth.logout does
    request.session.flush()
    return HttpResponse()


async def aload(request: HttpRequest) -> HttpResponse:
    """Uses the store only through the engine's `aload`."""
    name = await request.session.aget(SESSION_KEY)
    return HttpResponse(f"{name} {request.session.session_key}")


urlpatterns = [path(view.__name__, view) for view in (form, login, count, logout, aload)]
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    **{name: value for name, value in guide.items() if name.isupper()},
)
application = get_wsgi_application()
