"""The page's server, for this machine's user alone.

It listens on the loopback address, admits only its user's connections, and every path begins with a
random token. The referrer policy keeps the token from other sites. A request for any host name but
the local one is refused, which stops DNS rebinding, and so is one that another site has caused.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import socket
import threading
import webbrowser
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qs, quote

from aiohttp import web

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.network.local_peer import is_own_connection
from labkit.client.selection import Selection
from labkit.instructor.gradebook.pages.page import TEMPLATES, render_page
from labkit.instructor.gradebook.review import upload_pages
from labkit.instructor.gradebook.review.receiving import received_files
from labkit.instructor.gradebook.review.routes import ROUTES, Route
from labkit.instructor.gradebook.review.visit import Document, Download, Redirect, Reply, Visit
from labkit.instructor.gradebook.review.workspace import Workspace
from labkit.views.common.documents import LAYOUT

_POLICY = "default-src 'none'; img-src data:; base-uri 'none'; frame-ancestors 'none'"
_HEADERS = {
    "Content-Security-Policy": f"{_POLICY}; style-src 'self'; script-src 'self'; "
    "connect-src 'self'; form-action 'self'",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}
_DOCUMENT_POLICY = f"{_POLICY}; style-src 'unsafe-inline'; form-action 'none'"
_ASSETS = {
    "layout.css": "text/css",
    "review/review.css": "text/css",
    "review/review.js": "text/javascript",
}
_MAX_FORM_BYTES = 1 << 20


class _OwnListener(socket.socket):
    """A listener that closes other users' connections before a byte of them is read."""

    def accept(self) -> tuple[socket.socket, Any]:
        connection, address = super().accept()
        if not is_own_connection(connection):
            connection.close()
            raise ConnectionAbortedError  # asyncio goes on with the next
        return connection, address


class ReviewServer:
    """The page of the grades in `path`, or else of the term. It is served within a `with` block.

    Entering that raises LabkitError.
    """

    def __init__(self, path: Path | None, selection: Selection, port: int = 0) -> None:
        self._path, self._selection, self._port = path, selection, port
        self._token = secrets.token_urlsafe(24)
        self._ticket = secrets.token_urlsafe(24)
        """What a browser gets on its command line, where others can read it. It works once."""
        self.root = f"/{self._token}/"

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            listener = stack.enter_context(_listen(self._port))
            self.address = f"http://127.0.0.1:{listener.getsockname()[1]}"
            self.url = self.address + self.root
            self.workspace = Workspace(self._path, self._selection)
            stack.callback(self.workspace.close)
            loop = asyncio.new_event_loop()
            stack.callback(loop.close)
            thread = threading.Thread(target=loop.run_forever, name="page")
            thread.start()
            stack.callback(thread.join)
            stack.callback(loop.call_soon_threadsafe, loop.stop)
            runner = asyncio.run_coroutine_threadsafe(self._start(listener), loop).result()
            stack.callback(lambda: asyncio.run_coroutine_threadsafe(_stop(runner), loop).result())
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def serve_until_interrupted(self) -> None:
        """Print the address, open it if there is a desktop, and wait for Ctrl-C."""
        with suppress(KeyboardInterrupt):
            print("Open this address, and press Ctrl-C when you are done:")
            print(self.url, flush=True)
            # Without a desktop, Python would start a text browser in this terminal.
            if any(map(os.getenv, ("BROWSER", "DISPLAY", "WAYLAND_DISPLAY"))):
                webbrowser.open_new_tab(f"{self.address}/{self._ticket}")
            threading.Event().wait()

    async def _start(self, listener: socket.socket) -> web.AppRunner:
        app = web.Application(middlewares=[self._guard], client_max_size=_MAX_FORM_BYTES)
        for name in _ASSETS:
            app.router.add_get(self.root + name, partial(_asset, name))
        for route in ROUTES:
            app.router.add_get(self.root + route.path, partial(self._show, route))
            if route.act:
                app.router.add_post(self.root + route.path, partial(self._act, route))
        app.router.add_post(self.root + "incoming", self._receive)
        # Nothing is logged, because each path holds the token.
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=2)
        await runner.setup()
        await web.SockSite(runner, listener).start()
        return runner

    @web.middleware
    async def _guard(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        host = request.headers.get("Host", "")
        # Any port will do, because `ssh -L` may change it.
        is_local = host.partition(":")[0] in ("127.0.0.1", "localhost")
        is_allowed = is_local and request.headers.get("Origin") in (None, f"http://{host}")
        secret = request.path.removeprefix("/").partition("/")[0].encode(errors="replace")
        response: web.StreamResponse
        if is_allowed and secrets.compare_digest(secret, self._ticket.encode()):
            self._ticket = secrets.token_urlsafe(24)
            response = self._response(Redirect(""))
        elif not (is_allowed and secrets.compare_digest(secret, self._token.encode())):
            response = _message(403, "Open the address that labkit gradebook review printed")
        elif request.path == self.root.rstrip("/"):
            response = self._response(Redirect(""))
        else:
            try:
                response = await handler(request)
            except web.HTTPException as error:
                response = _message(error.status, error.reason, root=self.root)
            except (LabkitError, OSError) as error:
                status = 404 if getattr(error, "http_status", 0) == 404 else 500
                response = _message(status, "This cannot be shown", *_lines(error), root=self.root)
        for name, value in _HEADERS.items():
            response.headers.setdefault(name, value)
        return response

    def _visit(self, request: web.Request) -> Visit:
        return Visit(
            workspace=self.workspace,
            root=self.root,
            path=request.rel_url.raw_path.removeprefix(self.root),
            values={**request.query, **request.match_info},
        )

    async def _show(self, route: Route, request: web.Request) -> web.Response:
        return self._response(await asyncio.to_thread(route.show, self._visit(request)))

    async def _act(self, route: Route, request: web.Request) -> web.Response:
        """Take a form. A refused one is shown again, with the reason and what was typed."""
        assert route.act
        form = parse_qs((await request.read()).decode(errors="replace"), keep_blank_values=True)
        visit = replace(self._visit(request), form=form)
        try:
            return self._response(await asyncio.to_thread(route.act, visit))
        except (LabkitError, OSError) as error:
            refused = replace(visit, refusal=_lines(error))
        reply = await asyncio.to_thread(route.show, refused)
        if isinstance(reply, Redirect):
            return _message(409, "Nothing was changed", *refused.refusal, root=self.root)
        return self._response(reply, status=409)

    async def _receive(self, request: web.Request) -> web.Response:
        visit = self._visit(request)
        try:
            async with received_files(request, self.workspace.inbox) as batch:
                return self._response(await asyncio.to_thread(upload_pages.take, visit, batch))
        except (LabkitError, OSError) as error:
            # A browser shows no reply until it has sent everything.
            await request.release()
            refused = replace(visit, refusal=_lines(error))
        return self._response(await asyncio.to_thread(upload_pages.refused, refused), status=409)

    def _response(self, reply: Reply, status: int = 200) -> web.Response:
        match reply:
            case Redirect(path):
                return web.Response(status=303, headers={"Location": self.root + path})
            case Download(name, data):
                disposition = f"attachment; filename*=UTF-8''{quote(name, '', errors='replace')}"
                return web.Response(body=data, headers={"Content-Disposition": disposition})
            case Document(html):
                response = _html(status, html)
                response.headers["Content-Security-Policy"] = _DOCUMENT_POLICY
                return response
        return _html(status, reply)


def _listen(port: int) -> socket.socket:
    listener = _OwnListener()
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("127.0.0.1", port))
    except (OSError, OverflowError) as error:
        listener.close()
        raise InvalidParameter(
            f"cannot listen on port {port}: {getattr(error, 'strerror', 'there is no such port')}",
            hint="give --port another number up to 65535, or leave it out",
        ) from None
    return listener


async def _stop(runner: web.AppRunner) -> None:
    await runner.cleanup()
    await asyncio.get_running_loop().shutdown_default_executor()


async def _asset(name: str, _: web.Request) -> web.Response:
    directory = TEMPLATES if name.startswith("review/") else LAYOUT
    text = await asyncio.to_thread((directory / name).read_text, "utf-8")
    return web.Response(text=text, content_type=_ASSETS[name])


def _lines(error: LabkitError | OSError) -> tuple[str, ...]:
    if isinstance(error, LabkitError):
        return tuple(filter(None, (error.message, error.hint)))
    return (f"cannot read or write {error.filename or 'a file'}: {error.strerror or error}",)


def _html(status: int, html: str) -> web.Response:
    body = html.encode(errors="replace")
    return web.Response(status=status, body=body, content_type="text/html", charset="utf-8")


def _message(status: int, title: str, *lines: str, root: str = "") -> web.Response:
    response = _html(status, render_page("message.html", title=title, lines=lines, root=root))
    response.headers["Content-Security-Policy"] = _DOCUMENT_POLICY
    return response
