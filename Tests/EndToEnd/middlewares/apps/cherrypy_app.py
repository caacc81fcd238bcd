"""CherryPy with cherrys, which locks the session for each request. See users.py for the paths."""
# mypy: disable-error-code="import"
import runpy
import time

import cherrypy
from gate import pass_gate


class Root:
    @cherrypy.expose
    def form(self, **_: str) -> None:
        cherrypy.session["token"] = cherrypy.request.query_string

    @cherrypy.expose
    def login(self, **_: str) -> str:
        cherrypy.session.update({"user": cherrypy.request.query_string, "count": 0})
        return cherrypy.session.get("token", "")

    @cherrypy.expose
    def count(self, **query: str) -> str:
        if "user" not in cherrypy.session:
            raise cherrypy.HTTPError(401)
        pass_gate()
        time.sleep(0.05 if "slow" in query else 0)
        cherrypy.session["count"] += 1
        return f"{cherrypy.session['user']} {cherrypy.session['count']}"

    @cherrypy.expose
    def logout(self) -> None:
        cherrypy.session.clear()
        cherrypy.session.regenerate()


runpy.run_path("settings")
application = cherrypy.Application(Root())
