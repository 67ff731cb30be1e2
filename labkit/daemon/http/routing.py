"""HTTP routing tables, request dispatch and the conversion of errors to responses.

Docker's paths need two things that aiohttp's dispatcher lacks: an optional `/vX.Y` prefix, and
image names with slashes in the middle of a path. So each API is a table of `Route`s behind one
aiohttp catch-all. Kubernetes' paths fit no table, so that API dispatches them itself (`otherwise`).
Errors become responses only here, in the API's `ErrorFormat`.
"""

from __future__ import annotations

import errno
import itertools
import logging
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from urllib.parse import unquote

from aiohttp import web

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.daemon.common.version import API_VERSION, API_VERSION_MIN
from labkit.daemon.http.call import JSON_BODY_BYTES_MAX, Call, json_response

_LOG = logging.getLogger("labkit.api")
_PREFIX = re.compile(r"/v([0-9.]+)(?=/)")
_VERSION = re.compile(r"([0-9]{1,4})\.([0-9]{1,4})\Z")
_VARIABLE = re.compile(r"\{(\w+)(:path)?\}")
_LOGGED_CHARS = 200
_CLIENT_CLOSED = 499  # nginx's status for a closed connection; no client receives it
INTERNAL_ERRORS: list[int] = []
"""The requests that failed for a bug in this process. Another finds the line in its log."""
INTERNAL_ERROR_LINE = "that was an internal error"
_NUMBERS = itertools.count(1)
_DISK_FAILURES = {
    errno.ENOSPC: "no space left on device; free some, for example with docker system prune",
    errno.EDQUOT: "disk quota exceeded; free some space, for example with docker system prune",
    errno.EROFS: "read-only file system: has the disk under LABKIT_HOME failed, or is it full?",
}
"""Disk errors that are reported to the client, because the log may be on the same disk."""
_READ_BYTES = 1 << 20
"""The read buffer size for bodies. With less, the socket is paused after every read."""
# Credentials are sent in headers and filters in the request line: both exceed aiohttp's 8 kB.
_LINE_BYTES_MAX = 1 << 16

if TYPE_CHECKING:
    from typing_extensions import TypeVar as TypeVarWithDefault

    S_contra = TypeVarWithDefault("S_contra", contravariant=True, default=Any)
else:
    S_contra = TypeVar("S_contra", contravariant=True)
S = TypeVar("S")
Handler = Callable[[Call[Any]], Awaitable[web.StreamResponse]]
FallbackHandler = Callable[[web.Request], Awaitable[web.StreamResponse]]


def _as_pair(version: str) -> tuple[int, int]:
    match = _VERSION.match(version)
    return (int(match.group(1)), int(match.group(2))) if match else (0, 0)


_OLDEST = _as_pair(API_VERSION_MIN)
_NEWEST = _as_pair(API_VERSION)


@dataclass(frozen=True, slots=True)
class Route(Generic[S_contra]):
    """One endpoint. In `path`, `{x}` is one segment and `{x:path}` may contain slashes.

    A `Route[Host]` serves any state that satisfies `Host`.
    """

    method: str
    path: str
    handler: Callable[[Call[S_contra]], Awaitable[web.StreamResponse]]

    def pattern(self) -> re.Pattern[str]:
        """Compile the path to a regular expression with named groups."""
        parts = _VARIABLE.split(self.path)
        text = re.escape(parts[0])
        for name, allows_slashes, rest in zip(parts[1::3], parts[2::3], parts[3::3], strict=True):
            text += f"(?P<{name}>{'.+' if allows_slashes else '[^/]+'})" + re.escape(rest)
        return re.compile(text + r"\Z", re.DOTALL)


def get(path: str, handler: Callable[[Call[S]], Awaitable[web.StreamResponse]]) -> Route[S]:
    """Return a GET route."""
    return Route("GET", path, handler)


def post(path: str, handler: Callable[[Call[S]], Awaitable[web.StreamResponse]]) -> Route[S]:
    """Return a POST route."""
    return Route("POST", path, handler)


def delete(path: str, handler: Callable[[Call[S]], Awaitable[web.StreamResponse]]) -> Route[S]:
    """Return a DELETE route."""
    return Route("DELETE", path, handler)


class Router:
    """A lookup table from method and path to handler. The first matching route wins."""

    def __init__(self, routes: Iterable[Route]) -> None:
        self._table: dict[tuple[str, str], list[tuple[re.Pattern[str], Handler]]] = {}
        for route in routes:
            first = route.path.split("/", 2)[1]
            key = (route.method, first)
            self._table.setdefault(key, []).append((route.pattern(), route.handler))

    def find(self, method: str, path: str) -> tuple[Handler, Mapping[str, str]] | None:
        """Return the handler and the path's variables, or None if no route matches."""
        first = path.split("/", 2)[1] if path.startswith("/") else ""
        for pattern, handler in self._table.get((method, first), ()):
            match = pattern.match(path)
            if match is not None:
                return handler, match.groupdict()
        return None

    def methods(self, path: str) -> list[str]:
        """Return the HTTP methods that have a route for `path`."""
        return sorted({method for method, _ in self._table if self.find(method, path)})


def check_version(version: str) -> tuple[int, int]:
    """Parse an API version. Raises InvalidParameter if it is outside the supported range."""
    parsed = _as_pair(version)
    if parsed < _OLDEST:
        raise InvalidParameter(
            f"client version {version[:32]} is too old. Minimum supported API version is "
            f"{API_VERSION_MIN}, please upgrade your client to a newer version"
        )
    if parsed > _NEWEST:
        raise InvalidParameter(
            f"client version {version} is too new. Maximum supported API version is {API_VERSION}"
        )
    return parsed


class ErrorFormat:
    """The format of an API's error responses. The default is Docker's: `{"message": …}`."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        """Return the error response. `error` is the cause, if that is a LabkitError."""
        del error
        return json_response({"message": message}, status=status)

    def no_route(self, methods: Sequence[str]) -> web.Response:
        """Return the response for an unknown path, or one that has only `methods`.

        Docker returns 404 in both cases.
        """
        del methods
        return self.answer(404, "page not found")


class _HintErrorFormat(ErrorFormat):
    """The error format of labkit's own APIs: `{"message": …, "hint": …}`."""

    def answer(self, status: int, message: str, error: LabkitError | None = None) -> web.Response:
        body = {"message": message}
        if error is not None and error.hint:
            body["hint"] = error.hint
        return json_response(body, status=status)


def error_response(error: LabkitError, form: ErrorFormat | None = None) -> web.Response:
    """Return the response for `error`. A 304 has no body (RFC 9110, 15.4.5)."""
    if error.http_status == 304:
        return web.Response(status=304)
    return (form or ErrorFormat()).answer(error.http_status, error.message, error)


def _path_for_log(request: web.Request) -> str:
    """Return the path for the log, truncated and undecoded (decoded, it could hold newlines)."""
    path = request.rel_url.raw_path
    return path if len(path) <= _LOGGED_CHARS else path[:_LOGGED_CHARS] + "…"


def describe_disk_failure(error: Exception) -> str:
    """Return the message for an error of a full or failed disk, or "" for any other."""
    if getattr(error, "sqlite_errorname", "") == "SQLITE_FULL":
        return _DISK_FAILURES[errno.ENOSPC]
    return _DISK_FAILURES.get(error.errno or 0, "") if isinstance(error, OSError) else ""


def _is_disconnected(request: web.Request) -> bool:
    return request.transport is None or request.transport.is_closing()


def report_failure(error: Exception, request: web.Request, number: int) -> str:
    """Log an error that no handler expected, and return the message for the client."""
    path = _path_for_log(request)
    _LOG.error("request %d %s %s failed", number, request.method, path, exc_info=error)
    if message := describe_disk_failure(error):
        return message
    INTERNAL_ERRORS.append(number)
    _LOG.error(INTERNAL_ERROR_LINE)
    return f"internal error in request {number}; the daemon's log has the details"


def build_app(
    state: S,
    routes: Iterable[Route[S]],
    *,
    versioned: bool = False,
    headers: Mapping[str, str] = MappingProxyType({}),
    errors: ErrorFormat | None = None,
    otherwise: FallbackHandler | None = None,
    body_bytes_max: int = JSON_BODY_BYTES_MAX,
) -> web.Application:
    """Build an application that serves `routes` over `state`.

    `versioned` accepts and checks Docker's `/vX.Y` prefix. Without it and without `errors`, error
    responses use labkit's format, which includes a `hint`. `otherwise` handles requests that match
    no route, and may raise the same errors as handlers.
    """
    error_format = errors or (ErrorFormat() if versioned else _HintErrorFormat())
    router = Router(routes)

    async def route(request: web.Request, number: int) -> web.StreamResponse:
        path, version = unquote(request.rel_url.raw_path), _NEWEST
        if versioned:
            match = _PREFIX.match(path)
            if match is not None:
                version, path = check_version(match.group(1)), path[match.end() :]
        matched = router.find(request.method, path)
        if matched is None:
            return (
                await otherwise(request)
                if otherwise
                else error_format.no_route(router.methods(path))
            )
        handler, params = matched
        if any("\0" in value for value in params.values()):
            raise InvalidParameter("the path contains a NUL byte")
        return await handler(Call(request, state, params, version, number))

    async def serve(request: web.Request) -> web.StreamResponse:
        number = next(_NUMBERS)
        try:
            return await route(request, number)
        except LabkitError as error:
            level = logging.WARNING if error.http_status >= 500 else logging.DEBUG
            _LOG.log(
                level, "request %d %s %s: %s", number, request.method, _path_for_log(request), error
            )
            return error_response(error, error_format)
        except web.HTTPRequestEntityTooLarge:
            return error_format.answer(413, "http: request body too large")
        except web.HTTPException as error:
            return error_format.answer(error.status, error.reason)
        except Exception as error:  # noqa: BLE001 - the log gets it whole, the client one sentence
            if isinstance(error, ConnectionError) and _is_disconnected(request):
                _LOG.debug("request %d %s: the client disconnected", number, _path_for_log(request))
                return web.Response(status=_CLIENT_CLOSED)
            return error_format.answer(500, report_failure(error, request, number))

    async def add_headers(_: web.Request, response: web.StreamResponse) -> None:
        for name, value in headers.items():
            response.headers.setdefault(name, value)

    app = web.Application(client_max_size=body_bytes_max)
    # Not `.*`, which would miss a path that holds an encoded newline.
    app.router.add_route("*", r"/{tail:[\s\S]*}", serve)
    if headers:
        app.on_response_prepare.append(add_headers)
    return app


def make_runner(
    app: web.Application,
    *,
    farewell_s: float,
    tcp_keepalive: bool = False,
    log: logging.Logger | None = None,
) -> web.AppRunner:
    """Create the runner for an application.

    It accepts long header fields, cancels a handler when its client disconnects, and logs requests
    only if `log` is given. On shutdown, open streams are closed and responses in progress get
    `farewell_s` to finish. There is no idle timeout: a stream to a container may be silent for a
    day, and the kernel reports when it breaks.
    """
    return web.AppRunner(
        app,
        access_log=log,
        access_log_format='%a "%r" %s',
        handle_signals=False,
        handler_cancellation=True,
        shutdown_timeout=farewell_s,
        tcp_keepalive=tcp_keepalive,
        read_bufsize=_READ_BYTES,
        max_line_size=_LINE_BYTES_MAX,
        max_field_size=_LINE_BYTES_MAX,
    )
