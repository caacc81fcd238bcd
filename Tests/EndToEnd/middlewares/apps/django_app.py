"""Django with sessions in its cache. See users.py and recipe.py for the paths."""
# mypy: disable-error-code="import"
import runpy

from django.conf import settings
from django.contrib.auth import SESSION_KEY, user_logged_in, user_logged_out
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.urls import path
from gate import behind_proxy, pass_gate

guide = runpy.run_path("settings")
NativeSession = guide.get("NativeSession")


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


def native_login(request: HttpRequest) -> HttpResponse:
    response = login(request)
    user_logged_in.send(None, request=request, user=None)
    return response


def native_logout(request: HttpRequest) -> HttpResponse:
    user_logged_out.send(None, request=request, user=None)
    del request.session[SESSION_KEY]
    return HttpResponse()


def slow(request: HttpRequest) -> HttpResponse:
    request.session["count"] += 1
    pass_gate()
    if "new_id" in request.GET:
        request.session.cycle_key()
    return HttpResponse()


def everywhere(request: HttpRequest) -> HttpResponse:
    guide["client"].execute_command("SESSION", "REVOKEALL", request.session[SESSION_KEY])
    return HttpResponse()


views = form, login, count, logout, aload, native_login, native_logout, slow, everywhere
urlpatterns = [path(view.__name__, view) for view in views]
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", *[f"{__name__}.NativeSession"] * bool(NativeSession)],
    DEBUG_PROPAGATE_EXCEPTIONS=True,
    **{name: value for name, value in guide.items() if name.isupper() and name != "SESSION_KEY"},
)
application = behind_proxy(get_wsgi_application())
