"""Starts each real middleware, with the settings that the guides print."""
import contextlib
import dataclasses
import os
import pathlib
import pwd
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import guide
from harness import expect, running, with_our_ports
from stores import ADDRESS
from users import DjangoUser, GiteaUser, ProxyUser, User

APPS = pathlib.Path(__file__).resolve().parent / "apps"
USERS = 12
PROVIDER_PORT = 18000


@dataclasses.dataclass
class Site:
    """One instance of an application."""

    tools: pathlib.Path
    folder: pathlib.Path  # has the file `settings`
    port: int

    @property
    def settings(self) -> str:
        return (self.folder / "settings").read_text()

    def run(self, *command: object, **options: Any) -> contextlib.AbstractContextManager[object]:
        return running(self.folder, self.port, *command, **options)


Start = Callable[[Site], contextlib.AbstractContextManager[object]]


def python(module: str) -> Start:
    return lambda site: site.run(
        site.tools / "python/bin/gunicorn", "--bind", f"127.0.0.1:{site.port}", "--threads", USERS, "--no-control-socket",
        "--pythonpath", APPS, "--preload", f"{module}:application",
    )


def django(module: str) -> Start:
    def start(site: Site) -> contextlib.AbstractContextManager[object]:
        guide.save_session_engine(site.folder)
        return python(module)(site)

    return start


def php(file: str) -> Start:
    return lambda site: site.run(
        "php", "-dopcache.enable_cli=1", "-dlog_errors=1", "-derror_log=errors.log", "-q", "-S", f"127.0.0.1:{site.port}",
        APPS / file, env=os.environ | {"PHP_CLI_SERVER_WORKERS": str(USERS)},
    )


def ruby(file: str) -> Start:
    return lambda site: site.run("puma", "--bind", f"tcp://127.0.0.1:{site.port}", "--threads", USERS, APPS / file)


def mediawiki(site: Site) -> contextlib.AbstractContextManager[object]:
    options = f"--dbtype sqlite --dbpath {site.folder} --dbname wiki --confpath {site.folder} --pass only-for-this-test"
    command = ["php", "/usr/share/mediawiki/maintenance/install.php", "--server", f"http://127.0.0.1:{site.port}"]
    done = subprocess.run([*command, *options.split(), "Wiki", "Alice"], capture_output=True, check=False)
    expect(done.returncode == 0, f"MediaWiki's installer: {(done.stdout + done.stderr)[-500:]!r}")
    with (site.folder / "LocalSettings.php").open("a") as file:
        file.write(f"{site.settings}$wgPingback = false; $wgCacheDirectory = '{site.folder}/cache';\n")
    return php("mediawiki.php")(site)


def node(file: str) -> Start:
    return lambda site: site.run("node", APPS / file, site.port)


@contextlib.contextmanager
def oauth2_proxy(site: Site) -> Iterator[None]:
    provider = f"http://127.0.0.1:{PROVIDER_PORT}"
    options = [
        f"--http-address=127.0.0.1:{site.port}", f"--upstream={provider}", "--provider=oidc", f"--oidc-issuer-url={provider}",
        "--client-id=web", "--client-secret=secret", f"--cookie-secret={'x' * 32}", "--cookie-secure=false", "--email-domain=*",
        "--pass-access-token", "--request-logging=false",
    ]
    with (
        running(site.folder, PROVIDER_PORT, sys.executable, APPS / "provider.py", PROVIDER_PORT),
        site.run(site.tools / "oauth2-proxy/bin/oauth2-proxy", *options, *site.settings.split()),
    ):
        yield


def gitea(site: Site) -> contextlib.AbstractContextManager[object]:
    (site.folder / "app.ini").write_text((APPS / "gitea.ini").read_text().replace("@PORT@", str(site.port)) + site.settings)
    programs = site.tools / "gitea/bin"
    options: dict[str, Any] = {"env": {"HOME": str(site.folder), "PATH": f"{programs}:{os.environ['PATH']}"}}
    if os.getuid() == 0:  # Gitea refuses to run as root.
        nobody = pwd.getpwnam("nobody")
        options |= {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        for path in (site.folder, site.folder / "app.ini"):
            os.chown(path, nobody.pw_uid, nobody.pw_gid)
    command = [str(programs / "gitea"), "--work-path", str(site.folder), "--config", str(site.folder / "app.ini")]
    account = f"--username {GiteaUser.ACCOUNT} --password {GiteaUser.PASSWORD} --email alice@example.com"
    for step in ("migrate", f"admin user create {account} --must-change-password=false"):
        done = subprocess.run([*command, *step.split()], cwd=site.folder, capture_output=True, check=False, **options)
        expect(done.returncode == 0, f"gitea {step}: {(done.stdout + done.stderr)[-500:]!r}")
    return site.run(*command, "web", **options)


@dataclasses.dataclass
class Application:
    start: Start
    # The first block of code under each of these headings is part of the settings.
    headings: list[str]
    page: str = "guides/middlewares"
    user: type[User] = User
    has_lock: bool = False
    # Patterns and their replacements, which remove the guide's settings for outages.
    stock: dict[str, str] = dataclasses.field(default_factory=dict)
    # Whether it gets the rule under its last heading.
    has_rule: bool = False
    # Whether Holdfast takes its keys for sessions. Otherwise only a lock protects its logout.
    is_recognized: bool = True

    def settings(self, address: int, is_stock: bool = False) -> str:
        text = with_our_ports("".join(guide.code(heading, self.page) for heading in self.headings))
        for pattern, replacement in self.stock.items() if is_stock else ():
            text, count = re.subn(pattern, replacement, text)
            expect(count, f"the guide's settings have nothing like {pattern}")
        return text.replace(str(ADDRESS), str(address))


SENTINEL = {"strict_sessions": "django.contrib.sessions.backends.cache"}
DJANGO = SENTINEL | {r"\?socket_timeout=65": ""}
PHPREDIS = {"set_error_handler.*": ""}
GO_REDIS = {r"[?&]max_retries=\S+": ""}
APPLICATIONS = {
    "django": Application(django("django_app"), ["Django"], user=DjangoUser, stock=DJANGO),
    "django-redis": Application(django("django_app"), ["django-redis"], user=DjangoUser, stock=DJANGO),
    "django-sentinel": Application(
        django("django_app"), ["Sentinel"], page="reference/sentinel", user=DjangoUser, stock=SENTINEL
    ),
    "flask": Application(python("flask_app"), ["Flask-Session"]),
    "flask-login": Application(python("flask_login_app"), ["Flask-Login", "Flask-Session"]),
    "pyramid": Application(python("pyramid_app"), ["Pyramid"]),
    "cherrypy": Application(python("cherrypy_app"), ["CherryPy"], has_lock=True, is_recognized=False),
    "phpredis": Application(php("phpredis.php"), ["phpredis"], stock=PHPREDIS),
    "phpredis-locking": Application(php("phpredis.php"), ["phpredis", "With locking"], has_lock=True, stock=PHPREDIS),
    "symfony": Application(php("symfony.php"), ["Symfony"]),
    "laravel": Application(php("laravel.php"), ["Laravel"], has_lock=True),
    "redis-rack": Application(ruby("rack.ru"), ["redis-rack"]),
    "rails": Application(ruby("rails.ru"), ["Rails"]),
    "devise": Application(ruby("devise.ru"), ["Devise", "Rails"]),
    "express": Application(node("express.js"), ["express-session"]),
    "oauth2-proxy": Application(oauth2_proxy, ["oauth2-proxy"], user=ProxyUser, has_lock=True, stock=GO_REDIS),
    "gitea": Application(gitea, ["Gitea"], user=GiteaUser, stock=GO_REDIS, has_rule=True),
    "mediawiki": Application(mediawiki, ["MediaWiki"], stock={"'StrictRedis'": "'RedisBagOStuff'"}),
}
