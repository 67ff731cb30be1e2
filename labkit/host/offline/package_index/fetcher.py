"""Downloads from the host's package indexes over http, https and file URLs, with proxies."""

from __future__ import annotations

import base64
import http.client
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from functools import cache
from typing import IO, Any
from urllib.parse import unquote, urlsplit, urlunsplit

from labkit.base.errors import NotFound, Unavailable
from labkit.base.network.trust import client_context
from labkit.host.image.registry.availability import is_fully_offline
from labkit.host.offline.package_index.address_policy import (
    ForbiddenAddress,
    HTTPHandler,
    HTTPSHandler,
    IndexConnections,
)

_CONNECT_TIMEOUT_S = 10.0
_RETRY_DELAY_S = 30.0
_PAGE_MAX = 32 << 20


@cache
def _context(cert: str) -> ssl.SSLContext:
    """Return a cached TLS context; loading the CA certificates takes longer than most requests."""
    return client_context(cafile=cert or None)


class _RedirectHandler(urllib.request.HTTPRedirectHandler):
    """A redirect handler that applies the index's policy and drops credentials across origins."""

    def __init__(self, connections: IndexConnections) -> None:
        self._connections = connections

    def redirect_request(
        self, req: urllib.request.Request, fp: Any, code: int, msg: str, headers: Any, newurl: str
    ) -> urllib.request.Request | None:
        self._connections.check(newurl)
        redirected = super().redirect_request(req, fp, code, msg, headers, newurl)
        before, after = urlsplit(req.full_url), urlsplit(newurl)
        if redirected is not None and (before.scheme, before.netloc) != (
            after.scheme,
            after.netloc,
        ):
            redirected.remove_header("Authorization")
        return redirected


class Fetcher:
    """A URL opener that skips an unreachable server for 30 seconds.

    Without that, each of a dozen dependencies would wait for the same timeout.
    """

    def __init__(self) -> None:
        self._retry_at: dict[str, float] = {}
        self._localities: dict[str, int] = {}

    def open(
        self,
        address: str,
        *,
        cert: str = "",
        headers: Mapping[str, str] | None = None,
        named_by: str = "",
    ) -> IO[bytes]:
        """Send a GET and return the body. `named_by` is the page that linked to the URL, if any.

        Raises NotFound, or Unavailable if there is no valid response.
        """
        if is_fully_offline():
            raise Unavailable("this lab was started with --offline")
        parts = urlsplit(address)
        if parts.scheme not in ("http", "https", "file"):
            raise Unavailable(f"cannot read {parts.scheme or 'unnamed'} addresses")
        connections = IndexConnections(named_by or address, self._localities, is_own=not named_by)
        if named_by:
            connections.check(address)
        server = parts.netloc.rpartition("@")[2]
        if time.monotonic() < self._retry_at.get(server, 0.0):
            raise Unavailable(f"{server} did not answer a moment ago")
        request_headers = dict(headers or {})
        if "@" in parts.netloc:
            login = unquote(parts.netloc.rpartition("@")[0])
            request_headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
            address = urlunsplit(parts._replace(netloc=server))
        handlers = (
            _RedirectHandler(connections),
            HTTPHandler(connections),
            HTTPSHandler(connections, _context(cert)),
        )
        try:
            request = urllib.request.Request(address, headers=request_headers)  # noqa: S310 - checked above
            opener = urllib.request.build_opener(*handlers)
            response: IO[bytes] = opener.open(request, timeout=_CONNECT_TIMEOUT_S)
        except urllib.error.HTTPError as error:
            with error:
                if error.code in (404, 410):
                    raise NotFound(f"{server} does not have {parts.path}") from None
                raise Unavailable(f"{server} answers {error.code} {error.reason}") from None
        except (OSError, http.client.HTTPException, ValueError) as error:
            reason = getattr(error, "reason", error)
            if isinstance(reason, ForbiddenAddress):
                raise Unavailable(str(reason)) from None
            if isinstance(reason, (FileNotFoundError, IsADirectoryError, NotADirectoryError)):
                raise NotFound(f"there is no {parts.path}") from None
            self._retry_at[server] = time.monotonic() + _RETRY_DELAY_S
            raise Unavailable(f"cannot reach {server or parts.path}: {reason}") from None
        return response

    def read(self, address: str, *, cert: str = "", accept: str = "*/*") -> tuple[str, bytes]:
        """Return a page's media type and complete body. Raises the same errors as `open`."""
        with self.open(address, cert=cert, headers={"Accept": accept}) as response:
            content_type = str(getattr(response, "headers", {}).get("Content-Type") or "")
            try:
                data = response.read(_PAGE_MAX + 1)
            except (OSError, http.client.HTTPException) as error:
                raise Unavailable(
                    f"{urlsplit(address).hostname} closed the connection early: {error}"
                ) from None
        if len(data) > _PAGE_MAX:
            raise Unavailable(f"the response from {urlsplit(address).hostname} is too large")
        return content_type.partition(";")[0].strip().lower(), data
