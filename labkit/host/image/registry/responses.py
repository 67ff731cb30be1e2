"""Interpretation of registry responses: retry delays, error bodies and network failures."""

from __future__ import annotations

import contextlib
import gzip
import io
import json
import os
import re
import socket
import ssl
import time
import zlib
from email.utils import parsedate_to_datetime

import aiohttp
from yarl import URL

from labkit.base.errors import LabkitError, SystemFailure, Unavailable
from labkit.base.manual import manual_page
from labkit.base.network.host_socket import HOST_SOCKET_ENV
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.host.image.registry.errors import (
    Blocked,
    RateLimited,
    RegistryTimeout,
    RegistryUnreachable,
)
from labkit.host.image.registry.tls import describe_verify_error

_MAX_ERROR_BYTES = 1 << 20
_MAX_REASON_CHARS = 500
_URL_QUERY = re.compile(r"""\?[^\s'"]+""")
"""A URL's query, which may hold a signature that gives access to the content."""
_MAX_RETRY_DELAY_S = 30.0
"""A longer Retry-After means an hourly rate limit, which is reported instead of awaited."""


class Redirects:
    """A middleware for one request, which records where it was redirected.

    A registry serves its blobs from other hosts, and a firewall may block only those.
    """

    def __init__(self) -> None:
        self._urls: list[URL] = []

    async def __call__(
        self, request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        """Record a request's URL, and send it."""
        self._urls.append(request.url)
        return await send(request)

    def failure(self, url: str, error: BaseException, method: str = "Get") -> Unavailable:
        """Return the error for the failed request to `url`, naming the server that failed."""
        if not self._urls or self._urls[-1].origin() == self._urls[0].origin():
            return unreachable(url, error, method)
        first, last = self._urls[0], self._urls[-1]
        cause = unreachable(str(last.with_user(None)), error, method)
        if isinstance(cause, Blocked):
            return cause
        # Not RegistryUnreachable: the registry itself has answered.
        return Unavailable(
            f"{cause.message}; {first.host} redirected the request to {last.host}, which a "
            "firewall or proxy must allow too",
            hint=f"{manual_page('images.md')} lists Docker Hub's hosts",
        )


def retry_delay(header: str, otherwise: float | None) -> float | None:
    """Return the seconds to wait for a Retry-After header (RFC 9110, 10.2.3), or None to
    give up.
    """
    if otherwise is None:
        return None
    delay_s = otherwise
    if header.strip().isdecimal():
        delay_s = float(header)
    elif header:
        with contextlib.suppress(ValueError, TypeError):
            delay_s = parsedate_to_datetime(header).timestamp() - time.time()
    return max(0.0, delay_s) if delay_s <= _MAX_RETRY_DELAY_S else None


def rate_limited(message: str = "") -> RateLimited:
    """Return the error for a 429. The advice is in the message: Docker's API carries no hint."""
    return RateLimited(
        f"toomanyrequests: {message.rstrip('. ') or 'too many requests'}; the registry's rate "
        "limit is reached, and all anonymous users behind one address share it: run docker login, "
        "or use the room's mirror (labkit images serve --mirror) or a bundle (labkit images bundle)"
    )


def blocked(host: str | None, reason: str = "") -> Blocked:
    """Return the error for a 403 that is not a registry's verdict on a repository."""
    status = f"403 Forbidden ({reason})" if reason else "403 Forbidden"
    return Blocked(
        f"the request to {host} was refused with {status}, probably by this network's filter or "
        "proxy: ask its administrator to allow that host, or use the room's mirror (labkit images "
        "serve --mirror)"
    )


def is_url_below(base: str, url: str) -> bool:
    """Return whether `url` has the origin of `base` (scheme, host and port) and is below
    its path.
    """
    try:
        base_url, target_url = URL(base), URL(url)
        return base_url.origin() == target_url.origin() and target_url.path.startswith(
            base_url.path
        )
    except ValueError:
        return False


async def read_limited(response: aiohttp.ClientResponse, limit: int, what: str) -> bytes:
    """Return a document of at most `limit` bytes, decompressed if the server compressed it."""
    data = bytearray()
    try:
        async for chunk in response.content.iter_chunked(1 << 16):
            data += chunk
            if len(data) > limit:
                break
    except TimeoutError as error:
        raise RegistryTimeout(
            f"the download of the {what} was interrupted: timeout exceeded"
        ) from error
    except aiohttp.ClientError as error:
        raise Unavailable(f"the download of the {what} was interrupted: {error}") from error
    is_compressed = response.headers.get("Content-Encoding", "").lower() in ("gzip", "x-gzip")
    if is_compressed and len(data) <= limit:
        try:
            with gzip.open(io.BytesIO(data)) as file:
                data[:] = file.read(limit + 1)
        except (OSError, EOFError, zlib.error) as error:
            raise Unavailable(f"cannot decompress the {what}: {error}") from error
    if len(data) > limit:
        raise SystemFailure(f"the {what} is larger than {limit} bytes: refused")
    return bytes(data)


async def read_error(response: aiohttp.ClientResponse) -> tuple[str, str]:
    """Return the specification's error code and the server's reason. Either may be empty."""
    try:
        data = await read_limited(response, _MAX_ERROR_BYTES, "error message")
    except LabkitError:
        return "", ""
    code, reasons = None, []
    try:
        body = json.loads(data)
    except (ValueError, RecursionError):
        body = data.decode(errors="replace") if response.content_type == "text/plain" else None
    match body:
        case {"errors": [dict() as first, *_]}:
            code, reasons = first.get("code"), [first.get("message"), first.get("detail")]
        case {"details": reason} | {"message": reason} | (str() as reason):
            reasons = [reason]  # token servers and proxies do not follow the specification
    texts = [" ".join(reason.split()) for reason in reasons if isinstance(reason, str)]
    message = _URL_QUERY.sub("", ": ".join(dict.fromkeys(filter(None, texts))))
    return code if isinstance(code, str) else "", for_terminal(message[:_MAX_REASON_CHARS])


def unreachable(url: str, error: BaseException, method: str = "Get") -> Unavailable:
    """Return the error for a failed connection, with the Go message that dockerd would give."""
    verb = method.capitalize()
    url = url.partition("?")[0]
    host = url.partition("://")[2].partition("/")[0]
    if isinstance(error, aiohttp.ClientHttpProxyError) and error.status == 403:
        return blocked(host)
    error_class: type[Unavailable] = Unavailable
    hint = "check that the registry is running and that its name is correct"
    if isinstance(error, aiohttp.ClientConnectorDNSError | socket.gaierror):
        error_class = RegistryUnreachable
        reason = f"dial tcp: lookup {host.partition(':')[0]}: no such host"
    elif isinstance(error, aiohttp.ClientConnectorCertificateError):
        problem = error.certificate_error
        detail = (
            describe_verify_error(problem)
            if isinstance(problem, ssl.SSLCertVerificationError)
            else str(problem)
        )
        reason = f"tls: failed to verify certificate: {detail}"
        hint = f"put the CA certificate into LABKIT_HOME/etc/certs.d/{host}/ca.crt"
    elif isinstance(error, aiohttp.ClientConnectorSSLError):
        reason = "http: server gave HTTP response to HTTPS client"
    elif isinstance(error, aiohttp.ClientConnectorError):
        error_class = RegistryUnreachable
        code = error.os_error.errno
        detail = os.strerror(code).lower() if code else str(error)
        reason = f"dial tcp {host}: connect: {detail}"
        if HOST_SOCKET_ENV in ENVIRONMENT and host.startswith(("localhost", "127.", "[::1]")):
            # This goes in the message, because Docker's API has no field for a hint.
            reason += " (a lab in its own kernel reaches no registry on the machine's loopback, "
            reason += "only one in a container)"
    elif isinstance(error, TimeoutError):
        error_class, hint = RegistryTimeout, "the connection is slow or filtered: try again"
        reason = "net/http: request canceled while waiting for connection (timeout exceeded)"
    elif isinstance(error, aiohttp.TooManyRedirects):
        reason = f"stopped after {len(error.history)} redirects"
    else:
        reason = _URL_QUERY.sub("", str(error)) or type(error).__name__
    return error_class(f'{verb} "{url}": {reason}', hint=hint)
