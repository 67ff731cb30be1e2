"""A server for the survival tests. It takes START_S to listen, and WORK_S for each page."""

import os
import signal
import threading
import time
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/ready":
            time.sleep(float(os.environ.get("WORK_S", "0")))
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 3\r\n\r\nok\n")


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


time.sleep(float(os.environ.get("START_S", "2")))
with Server(("", 8080), Handler) as server:
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    server.serve_forever(0.1)
