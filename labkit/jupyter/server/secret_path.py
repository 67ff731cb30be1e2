"""A base URL that keeps JupyterLab's login cookie from the pages of containers.

A browser sends a host's cookies to all of its ports, and so to a container that publishes one. It
sends them only for paths below the cookie's own, though, and that is Jupyter's base URL. So the
base URL is a secret, and a client learns it only from the terminal, or by showing the token.
"""

from __future__ import annotations

import hmac
import os
import re
from pathlib import Path
from typing import Any

from tornado import web

from labkit.base.environment.real.cipher import stored_key

_ADDRESS_SETTINGS = {"base_url", "identity_provider_class"}
"""With one of these, a proxy or a login service depends on the address."""
_SECRET_PATH = re.compile(r"/labkit-[0-9a-f]{20}/")
_LOGIN_PAGE = """<!doctype html><html lang="en"><title>JupyterLab</title>
<p>Open the address that JupyterLab printed when it started. <code>jupyter server list</code>
prints it again.</p>{form}</html>"""
_FORM = """<form><label>Or enter its token: <input name="token" type="password"></label>
<button>Open JupyterLab</button></form>"""


def choose_secret_path(serverapp: Any) -> None:
    """Set the base URL, unless the user or a hub has chosen the address. An error is logged."""
    is_configured = any(_ADDRESS_SETTINGS.intersection(keys) for keys in serverapp.config.values())
    if is_configured or os.getenv("JUPYTERHUB_SERVICE_PREFIX"):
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
        login = self.settings["identity_provider"]
        # A server with a password has an empty token.
        has_token = login.token and hmac.compare_digest(token.encode(), login.token.encode())
        if has_token or not login.auth_enabled:
            path = (self.request.uri or "").lstrip("/")
            self.redirect(self.settings["base_url"] + path, status=307)
        else:
            self.set_status(403)
            self.finish(_LOGIN_PAGE.format(form=_FORM if login.token else ""))


def hide_secret_path(serverapp: Any) -> None:
    """Answer requests outside a secret base URL, and lead those with the token into it."""
    if _SECRET_PATH.fullmatch(serverapp.base_url):
        serverapp.web_app.add_handlers(".*$", [(f"(?!{serverapp.base_url}).*", _OutsideHandler)])
