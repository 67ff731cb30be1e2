"""A base URL that keeps JupyterLab's login cookie from the pages of containers.

A browser sends a host's cookies to all of its ports, and so to a container that publishes one. It
sends them only for paths below the cookie's own, though, and that is Jupyter's base URL. So the
base URL is a secret, and a client learns it only by showing the token.
"""

from __future__ import annotations

import hmac
import os
import re
from pathlib import Path
from typing import Any

from tornado import web

from labkit.base.environment.real.cipher import stored_key

_LOGIN_SETTINGS = {"base_url", "token", "password", "hashed_password", "identity_provider_class"}
_LOGIN_VARIABLES = {"JUPYTER_TOKEN", "JUPYTER_TOKEN_FILE", "JUPYTERHUB_SERVICE_PREFIX"}
_SECRET_PATH = re.compile(r"/labkit-[0-9a-f]{20}/")
_LOGIN_PAGE = """<!doctype html><html lang="en"><title>JupyterLab</title>
<p>Open the address that JupyterLab printed when it started. <code>jupyter server list</code>
prints it again.</p>
<form><label>Or enter its token: <input name="token" type="password"></label>
<button>Open JupyterLab</button></form></html>"""


def choose_secret_path(serverapp: Any) -> None:
    """Set the base URL, unless the user has configured it or the login. An error is logged."""
    is_configured = any(_LOGIN_SETTINGS.intersection(keys) for keys in serverapp.config.values())
    if is_configured or any(map(os.getenv, _LOGIN_VARIABLES)):
        return
    runtime = Path(serverapp.runtime_dir)
    try:
        runtime.mkdir(mode=0o700, parents=True, exist_ok=True)
        # It is stored, so that an open tab reconnects after a restart.
        key = stored_key(runtime / "labkit-base-url")
    except OSError as error:
        serverapp.log.warning("labkit: cannot store JupyterLab's address: %s", error)
        key = os.urandom(10)
    serverapp.base_url = f"/labkit-{key[:10].hex()}/"


class _OutsideHandler(web.RequestHandler):
    """The handler of all other paths. Jupyter's own error page would reveal the base URL."""

    def check_xsrf_cookie(self) -> None:
        """Accept any request: none changes anything."""

    def prepare(self) -> None:
        header = self.request.headers.get("Authorization", "").rpartition(" ")[2]
        token = self.get_query_argument("token", header)
        if hmac.compare_digest(token.encode(), self.settings["identity_provider"].token.encode()):
            path = (self.request.uri or "").lstrip("/")
            self.redirect(self.settings["base_url"] + path, status=307)
        else:
            self.set_status(403)
            self.finish(_LOGIN_PAGE)


def hide_secret_path(serverapp: Any) -> None:
    """Answer requests outside a secret base URL, and lead those with the token into it."""
    if _SECRET_PATH.fullmatch(serverapp.base_url):
        serverapp.web_app.add_handlers(".*$", [(f"(?!{serverapp.base_url}).*", _OutsideHandler)])
