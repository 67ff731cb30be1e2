"""The clients of the Docker Engine API and of labkit's own API.

While their selection acts for a chapter, an exercise or a drill, they apply the ownership rule
(`labkit.client.ownership`). The requests themselves are in `engine_api`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.client.actor import Actor
from labkit.client.engine_api import EngineApi, LabApi
from labkit.client.errors import error_from
from labkit.client.streams import HijackedStream, Response, StreamResponse

if TYPE_CHECKING:
    from labkit.client.ownership.images import ImageRecorder


_READS = ("GET", "HEAD")
_Query = Mapping[str, Any] | None
_Send = Callable[..., Response]


class Client(EngineApi):
    """A client of the Docker Engine API at one address.

    `selection` says which lab it belongs to, and whom it acts for; commands read it from here.
    `address` is `unix:///path`, `tcp://host:port`, `http(s)://host:port` or `ssh://user@host`; None
    means the lab's own engine. `tls` is an `ssl.SSLContext` for tcp. Idle connections are kept and
    reused; a client may be shared by threads and survives a fork.
    """

    def request(
        self,
        method: str,
        path: str,
        *,
        query: _Query = None,
        json: Any = None,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
        check: bool = True,
    ) -> Response:
        """Send one request under `/vX.Y` and read the whole response.

        Raises ApiError for a status of 400 and above when `check`.
        """
        send = partial(
            super().request, method, path, body=body, headers=headers, timeout_s=timeout_s
        )
        actor = None if method in _READS else self.selection.actor
        if actor is None:
            return send(query=query, json=json, check=check)
        response = self._guarded(actor, method, path, query, json, partial(send, check=False))
        if check and response.status >= 400:
            raise error_from(response.status, response.body)
        return response

    def open(
        self,
        method: str,
        path: str,
        *,
        query: _Query = None,
        json: Any = None,
        body: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = None,
    ) -> StreamResponse:
        """Send one request and return as soon as the response headers have arrived."""
        query, json, recorder = self._checked(method, path, query, json)
        response = super().open(
            method, path, query=query, json=json, body=body, headers=headers, timeout_s=timeout_s
        )
        if recorder is not None:
            response.observe(recorder.read, recorder.finish)
        return response

    def hijack(
        self,
        path: str,
        *,
        query: _Query = None,
        json: Any = None,
        headers: Mapping[str, str] | None = None,
    ) -> HijackedStream:
        """POST an upgrade request and take over its connection."""
        query, json, _ = self._checked("POST", path, query, json)
        return super().hijack(path, query=query, json=json, headers=headers)

    def _guarded(
        self,
        actor: Actor,
        method: str,
        path: str,
        query: _Query,
        body: Any,
        send: _Send,
    ) -> Response:
        """Send a request for an owner, under the ownership rule. Raises ApiError."""
        from labkit.client.chapter_scope import Request
        from labkit.client.ownership.engine_guard import EngineGuard

        return EngineGuard(self, actor).request(
            method,
            Request(path, query or {}, body),
            lambda sent: send(query=sent.query, json=sent.body),
        )

    def _checked(
        self, method: str, path: str, query: _Query, body: Any
    ) -> tuple[_Query, Any, ImageRecorder | None]:
        """Return the query and body of a streaming request, and the recorder of its images.

        Raises ApiError if the ownership rule forbids the request.
        """
        actor = None if method in _READS or isinstance(self, LabClient) else self.selection.actor
        if actor is None:
            return query, body, None
        from labkit.client.chapter_scope import Request
        from labkit.client.ownership.engine_guard import EngineGuard

        guard = EngineGuard(self, actor)
        checked = guard.check(method, Request(path, query or {}, body))
        return checked.query, checked.body, guard.images


class LabClient(LabApi, Client):
    """A client of labkit's own API (`/v1/...` on labkit.sock): views, boxes and status."""

    def _guarded(
        self, actor: Actor, method: str, path: str, query: _Query, body: Any, send: _Send
    ) -> Response:
        from labkit.client.ownership.lab_guard import LabGuard

        return LabGuard(actor, self.selection).request(
            method, path, body or {}, partial(send, query=query, json=body)
        )
