"""A container's page for a browser that can reach only Jupyter, as behind JupyterHub.

The page is served from Jupyter's own host, where its scripts could act with the user's login. So
every response has a sandbox policy, which gives the page an origin of its own, and the login's
cookies are not passed on.

A browser sends no login with the requests of a sandboxed page. Its URL therefore has a key, which
opens one port until the server stops. The link in a cell's output has no key, because notebooks are
shared: it needs the login, and redirects to the page.
"""

from __future__ import annotations

import hmac
import os
import re
from typing import Any

from jupyter_server.auth.decorator import authorized
from jupyter_server.base.handlers import JupyterHandler
from jupyter_server.utils import url_path_join
from jupyter_server_proxy.handlers import LocalProxyHandler
from tornado import httputil, web

from labkit.jupyter.server.request import ROUTE

_SECRET = os.urandom(32)
_COOKIE_PREFIX = "labkit-page-"
_SANDBOX = "sandbox allow-scripts allow-forms allow-modals allow-popups allow-downloads"
_HOST_WIDE_HEADERS = (
    *("Alt-Svc", "Clear-Site-Data", "NEL", "Report-To", "Service-Worker-Allowed"),
    *("Strict-Transport-Security", "WWW-Authenticate"),
)


def _page_path(base_url: str, port: str) -> str:
    key = hmac.digest(_SECRET, port.encode(), "sha256").hex()[:32]
    return url_path_join(base_url, ROUTE, "page", key, port, "/")


class _LinkHandler(JupyterHandler):
    auth_resource = "terminals"

    @web.authenticated
    @authorized
    def get(self, port: str) -> None:
        self.redirect(_page_path(self.base_url, port))


class _PageHandler(LocalProxyHandler):  # type: ignore[misc]
    async def prepare(self) -> None:
        """Check the key instead of the login, and remove the login from the request."""
        page = _page_path(self.base_url, self.path_args[0])
        if not hmac.compare_digest(self.request.path[: len(page)].encode(), page.encode()):
            raise web.HTTPError(403)
        self.proxy_base = page.removeprefix(self.base_url).rstrip("/")
        headers = self.request.headers
        headers.pop("Authorization", None)
        cookies = re.findall(rf"(?:^|[;,] *){_COOKIE_PREFIX}([^;]*)", headers.pop("Cookie", ""))
        if cookies:
            headers["Cookie"] = "; ".join(cookies)
        # To the browser, the page's own server is another origin, which must be asked first.
        if method := headers.get("Access-Control-Request-Method"):
            names = headers.get("Access-Control-Request-Headers", "")
            self.set_header("Access-Control-Allow-Methods", method)
            self.set_header("Access-Control-Allow-Headers", names)
            self.finish()

    def check_origin(self, _origin: str | None = None) -> bool:
        """Accept the WebSockets of a sandboxed page, whose origin is `null`."""
        return True

    def write_error(self, status_code: int, **_: Any) -> None:
        self.set_header("Content-Type", "text/plain")
        problem = "This address has expired" if status_code == 403 else "The page does not answer"
        self.finish(f"{problem}. Run `%lab open` again, and follow its link.\n")


def add_page_proxy(serverapp: Any) -> None:
    """Register the routes of containers' pages with a server."""
    base = re.escape(url_path_join(serverapp.base_url, ROUTE))
    page_path = rf"{base}/page/\w+/(\d{{1,5}})"

    class Sandbox(web.OutputTransform):
        """The last step of every response, so that no error or stream escapes the policy."""

        def __init__(self, request: httputil.HTTPServerRequest) -> None:
            self._page = re.match(page_path, request.path)
            self._is_https = request.protocol == "https"

        def transform_first_chunk(
            self, status_code: int, headers: httputil.HTTPHeaders, chunk: bytes, _is_last: bool
        ) -> tuple[int, httputil.HTTPHeaders, bytes]:
            if self._page:
                _confine(headers, self._page[0], is_https=self._is_https)
            return status_code, headers, chunk

    serverapp.web_app.add_transform(Sandbox)
    routes = [(rf"{base}/open/(\d{{1,5}})/", _LinkHandler), (f"{page_path}(/.*)", _PageHandler)]
    serverapp.web_app.add_handlers(".*$", routes)


def _confine(headers: httputil.HTTPHeaders, path: str, *, is_https: bool) -> None:
    """Restrict a page's response to its own origin and its own cookies."""
    headers.add("Content-Security-Policy", _SANDBOX)
    headers["Referrer-Policy"] = "no-referrer"
    headers["Access-Control-Allow-Origin"] = "*"
    for name in _HOST_WIDE_HEADERS:
        headers.pop(name, None)
    cookies = list(headers.get_list("Set-Cookie"))
    headers.pop("Set-Cookie", None)
    for cookie in cookies:
        kept = re.sub(r"(?i);\s*(domain|path|samesite)\s*=[^;]*", "", cookie)
        across_sites = "; SameSite=None; Secure" if is_https else ""
        headers.add("Set-Cookie", f"{_COOKIE_PREFIX}{kept}; Path={path}{across_sites}")
