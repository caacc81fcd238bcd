"""Django with its own login and logout, and django-hijack. See recipe.py for the paths."""
# mypy: disable-error-code="import"
import runpy

import django
from django.conf import settings
from django.contrib import auth
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import include, path
from gate import behind_proxy, pass_gate

attach_session = runpy.run_path("recipe").get("attach_session")
settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    LOGIN_REDIRECT_URL="/count",
    LOGOUT_REDIRECT_URL="/count",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "hijack"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "../users.db"}},
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        *[f"{__name__}.attach_session"] * bool(attach_session),
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ],
    **{name: value for name, value in runpy.run_path("settings").items() if name.isupper()},
)
django.setup()
call_command("migrate", verbosity=0)
connection.close()


def form(request: HttpRequest) -> HttpResponse:
    request.session["token"] = request.META["QUERY_STRING"]
    return HttpResponse()


def login(request: HttpRequest) -> HttpResponse:
    name = request.META["QUERY_STRING"]
    auth.login(request, auth.get_user_model().objects.get_or_create(pk=int(name), username=name, is_superuser=True)[0])
    return HttpResponse(request.session.get("token", ""))


def count(request: HttpRequest) -> HttpResponse:
    if not request.user.is_authenticated:
        return HttpResponse(status=401)
    pass_gate()
    request.session["count"] = request.session.get("count", 0) + 1
    return HttpResponse(f"{request.user.pk} {request.session['count']}")


def handle(request: HttpRequest) -> HttpResponse:
    return HttpResponse(request.session.get("handle", ""))


def new_id(request: HttpRequest) -> HttpResponse:
    auth.update_session_auth_hash(request, request.user)
    return HttpResponse()


def logout(request: HttpRequest) -> HttpResponse:
    auth.logout(request)
    return HttpResponse()


urlpatterns = [path(view.__name__, view) for view in (form, login, count, handle, new_id, logout)]
urlpatterns.append(path("", include("hijack.urls")))
application = behind_proxy(get_wsgi_application())
