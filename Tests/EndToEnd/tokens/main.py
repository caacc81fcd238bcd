"""Runs the parts of scripts/prove tokens."""
import argparse
import contextlib
import http.server
import pathlib
import shutil
import signal
import sys
import tempfile
import threading

from apps import try_libraries, try_routes
from bearers import try_bearers
from browsers import try_browser, try_expiry
from caches import try_introspection
from deployment import Application, Deployment
from flood import try_flood
from harness import say
from origins import try_origins, try_polling
from rotation import try_rotation
from uploads import try_uploads

PARTS = {"routes": try_routes, "libraries": try_libraries, "flood": try_flood, "introspection": try_introspection,
         "uploads": try_uploads, "rotation": try_rotation, "bearers": try_bearers,
         "origins": try_origins, "polling": try_polling, "browser": try_browser, "expiry": try_expiry}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/prove tokens")
    parser.add_argument("parts", nargs="*", default=list(PARTS))
    parser.add_argument("--caddy", action="store_true")
    options = parser.parse_args()
    if not set(options.parts) <= set(PARTS):
        parser.error(f"the parts are: {', '.join(PARTS)}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    site = Application.site = Deployment(pathlib.Path(tempfile.mkdtemp(prefix="holdfast-tokens-")), options.caddy)
    threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", 8080), Application).serve_forever, daemon=True).start()
    try:
        site.set_up()
        for part in options.parts:
            # These parts have their own examples.
            with contextlib.nullcontext(0) if part in ("introspection", "uploads", "rotation", "bearers") else site.proxy():
                PARTS[part](site)
    except BaseException:
        say(f"the logs are in {site.work}")
        raise
    finally:
        site.stop()
    shutil.rmtree(site.work)


if __name__ == "__main__":
    main()
