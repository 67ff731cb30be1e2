"""A proxy that intercepts TLS with a CA of its own, and is the machine's only way out."""

import select
import socket
import socketserver
import ssl
import threading
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta

from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject, tls_context
from tests.support.online.internet import GATEWAY
from tests.support.online.servers import HOSTS, SERVER_ADDRESS


class _Handler(socketserver.StreamRequestHandler):
    def handle(self):
        host = self.rfile.readline().split()[1].decode().partition(":")[0]
        while self.rfile.readline().strip():
            pass
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        internet = self.server.internet
        trust = ssl.create_default_context(cafile=internet.directory / "ca.crt")
        with (
            suppress(OSError),
            self.server.context.wrap_socket(self.request, server_side=True) as client,
            trust.wrap_socket(internet.on_internet(socket.socket), server_hostname=host) as server,
        ):
            server.connect((SERVER_ADDRESS, 443))
            _splice({client: server, server: client})


def _splice(peers):
    while True:
        for source in select.select(list(peers), [], [])[0]:
            source.setblocking(False)  # a readable record may be a session ticket
            with suppress(ssl.SSLWantReadError):
                data = source.recv(1 << 16)
                if not data:
                    return
                peers[source].sendall(data)
            source.setblocking(True)


@contextmanager
def campus_proxy(internet):
    """Yield the proxy's URL. Commands on the machine have it and its CA in their environment."""
    now = datetime.now(UTC)
    authority = Authority.create("campus", now)
    key_pair = authority.issue(Subject("proxy"), now, timedelta(days=1), names=HOSTS)
    (internet.directory / "campus.crt").write_bytes(authority.certificate)
    internet.run("ip", "route", "add", "prohibit", SERVER_ADDRESS)
    with internet.on_internet(
        lambda: socketserver.ThreadingTCPServer((GATEWAY, 0), _Handler)
    ) as proxy:
        proxy.daemon_threads = True
        proxy.internet, proxy.context = internet, tls_context(key_pair, b"", server=True)
        threading.Thread(target=proxy.serve_forever, args=(0.2,), daemon=True).start()
        url = f"http://{GATEWAY}:{proxy.server_address[1]}"
        internet.env |= {
            "https_proxy": url,
            "SSL_CERT_FILE": str(internet.directory / "campus.crt"),
        }
        try:
            yield url
        finally:
            proxy.shutdown()
