"""The `kubectl proxy` command: the API on a local port, with the kubeconfig's credentials."""

from __future__ import annotations

import http.client
import re
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.network.local_peer import is_admitted
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call

COMMANDS = (
    Command(
        "proxy",
        "[flags]",
        "Serve the API on a local port, using your credentials",
        "cmd.proxy:proxy",
        flags="""\
-p, --port int       | The local port to listen on; 0 picks a free one (default 8001)
    --address string | The local IP address to listen on (default "127.0.0.1")
""",
    ),
)

_ACCEPT_HOSTS = re.compile(r"(?:localhost|127\.0\.0\.1|\[::1\])(?::\d+)?\Z")
"""The allowed Host headers; other names indicate DNS rebinding and are rejected."""
_REJECT_PATHS = re.compile(r"/api/.*/pods/.*/(?:exec|attach)")
_HOP_BY_HOP_HEADERS = frozenset(
    {"connection", "keep-alive", "transfer-encoding", "host", "te", "upgrade"}
)
_CHUNK = 1 << 16


class _Server(ThreadingHTTPServer):
    def verify_request(self, request: Any, _address: Any) -> bool:
        return is_admitted(self.socket, request)


def proxy(call: Call) -> int:
    """Run `kubectl proxy`."""
    flags = call.flags

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def _forward(self) -> None:
            path = self.path.partition("?")[0]
            if not _ACCEPT_HOSTS.match(self.headers.get("Host", "")) or _REJECT_PATHS.match(path):
                self.send_error(403)
                return
            size = int(self.headers.get("Content-Length") or 0)
            body = self.rfile.read(size) if size else None
            headers = {
                k: v for k, v in self.headers.items() if k.lower() not in _HOP_BY_HOP_HEADERS
            }
            try:
                connection, response = call.client.exchange(self.command, self.path, body, headers)
            except CommandError as error:
                self.send_error(502, explain=error.message)
                return
            try:
                self._relay_response(response)
            except ConnectionError:
                self.close_connection = True
            finally:
                connection.close()

        def _relay_response(self, response: http.client.HTTPResponse) -> None:
            self.send_response(response.status)
            for name, value in response.headers.items():
                if name.lower() not in _HOP_BY_HOP_HEADERS and name.lower() not in (
                    "date",
                    "server",
                ):
                    self.send_header(name, value)
            chunked = response.headers.get("Content-Length") is None and self.command != "HEAD"
            if chunked:
                self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            while data := response.read1(_CHUNK):
                self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data) if chunked else data)
                self.wfile.flush()
            if chunked:
                self.wfile.write(b"0\r\n\r\n")

        do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = _forward  # noqa: N815

        def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
            """Suppress the access log."""

    try:
        server = _Server((flags["address"], flags["port"]), Handler)
    except OSError as error:
        raise CommandError(
            f"error: listen tcp {flags['address']}:{flags['port']}: {error.strerror}",
            hint="use --port 0 to pick a free port",
        ) from None
    with server:
        host, port = server.server_address[:2]
        call.out(f"Starting to serve on {host if isinstance(host, str) else host.decode()}:{port}")
        server.serve_forever()
    return 0
