"""The extension's HTTP handlers.

Jupyter controls access: its token or cookie, its XSRF protection, and the permission to use
terminals.
"""

from __future__ import annotations

import json
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import APIHandler
from jupyter_server.utils import url_path_join
from tornado import web

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, Unavailable
from labkit.jupyter.server.course_handlers import course_routes
from labkit.jupyter.server.request import ROUTE, read_request
from labkit.jupyter.server.sessions import Sessions
from labkit.jupyter.server.terminal_clients import add_clients

_WAIT_S_MAX = 25.0
_KEY = "labkit_sessions"


def _sessions(settings: dict[str, Any]) -> Sessions:
    """Return the server's sessions, created on first use when Jupyter's terminals exist."""
    if _KEY not in settings:
        manager = settings.get("terminal_manager")
        if manager is None or not settings.get("terminals_available"):
            raise Unavailable("this Jupyter server has its terminals switched off")
        settings[_KEY] = Sessions(manager)
    sessions: Sessions = settings[_KEY]
    return sessions


class _BaseHandler(APIHandler):
    auth_resource = "terminals"

    def give(self, found: dict[str, Any], status: int = 200) -> None:
        self.set_status(status)
        self.finish(json.dumps(found))

    def refuse(self, error: LabkitError) -> None:
        codes = ((NotFound, 404), (Conflict, 409), (InvalidParameter, 400))
        status = next((code for kind, code in codes if isinstance(error, kind)), 503)
        self.give({"message": error.message, "hint": error.hint}, status)


class _TerminalCollectionHandler(_BaseHandler):
    @web.authenticated
    @authorized
    async def post(self) -> None:
        """Create a terminal and respond at once, so the page opens it while the client starts."""
        try:
            session = _sessions(self.settings).create(read_request(self.get_json_body()))
        except LabkitError as error:
            self.refuse(error)
            return
        self.give(session.describe(), 201)


class _TerminalHandler(_BaseHandler):
    @web.authenticated
    @authorized
    async def get(self, name: str) -> None:
        """Respond with a session's state.

        `?wait=S` waits up to S seconds until the container is attached or the client exits. It is
        for kernels only: a browser has six connections per server, and long polls would block all
        other requests.
        """
        try:
            session = _sessions(self.settings).get(name)
        except LabkitError as error:
            self.refuse(error)
            return
        try:
            wait_s = min(_WAIT_S_MAX, float(self.get_query_argument("wait", "0")))
        except ValueError:
            self.refuse(InvalidParameter("'wait' is a number of seconds"))
            return
        if wait_s > 0:
            await session.wait_settled(wait_s)
        self.give(session.describe())


class _DetachHandler(_BaseHandler):
    @web.authenticated
    @authorized
    def post(self, name: str) -> None:
        """Detach like ctrl-p ctrl-q, for browsers that intercept those keys."""
        try:
            _sessions(self.settings).get(name).leave()
        except LabkitError as error:
            self.refuse(error)
            return
        self.set_status(204)
        self.finish()


def add_handlers(serverapp: Any) -> None:
    """Register the extension's routes with a server, and give its terminals the clients."""
    add_clients(serverapp)
    base = url_path_join(serverapp.web_app.settings["base_url"], ROUTE)
    name = r"(docker_[0-9a-f]{12})"
    serverapp.web_app.add_handlers(
        ".*$",
        [
            (url_path_join(base, "api", "terminals"), _TerminalCollectionHandler),
            (url_path_join(base, "api", "terminals", name), _TerminalHandler),
            (url_path_join(base, "api", "terminals", name, "leave"), _DetachHandler),
            *course_routes(base),
        ],
    )
