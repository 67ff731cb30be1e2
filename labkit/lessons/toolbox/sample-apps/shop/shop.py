"""The shop: a small web application. README.md lists its settings and paths."""

import os
import select
import signal
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

HOST = os.environ.get("HOST", "")
PORT = int(os.environ.get("PORT", "8080"))
VERSION = os.environ.get("VERSION", "1")
MESSAGE = os.environ.get("MESSAGE", f"shop, version {VERSION}")
DATA_DIR = Path(os.environ.get("DATA_DIR", "/data"))
REDIS = (os.environ.get("REDIS_HOST", "redis"), 6379)
DELAY = float(os.environ.get("DELAY", "0"))
START_DELAY = float(os.environ.get("START_DELAY", "0"))
FAULTS = ("none", "errors", "unready", "hang", "crash")

fault = os.environ.get("FAULT", "none")
stopping = False


def count_visit():
    with socket.create_connection(REDIS, timeout=2) as redis:
        redis.sendall(b"INCR visits\r\n")
        reply = redis.makefile().readline().strip()
    if not reply.startswith(":"):
        raise OSError(f"Redis answered {reply!r}")
    return int(reply[1:])


def get(path):
    if fault == "errors":
        return 500, "internal error"
    if path == "/health":
        return 200, "ok"
    if fault == "unready":
        return 503, "not ready"
    if path == "/ready":
        return 200, "ready"
    time.sleep(DELAY)
    if path == "/":
        message_file = os.environ.get("MESSAGE_FILE")
        return 200, Path(message_file).read_text() if message_file else MESSAGE
    if path == "/hostname":
        return 200, socket.gethostname()
    if path == "/orders":
        orders = DATA_DIR / "orders.txt"
        return 200, orders.read_text() if orders.exists() else "no orders"
    if path == "/visits":
        return 200, f"{MESSAGE} from {socket.gethostname()}. Visits: {count_visit()}"
    return 404, "not found"


def post(path, text):
    global fault
    if path == "/orders" and text:
        with open(DATA_DIR / "orders.txt", "a") as orders:
            print(text, file=orders)
        return 201, f"ordered {text}"
    if path == "/fault" and text in FAULTS:
        fault = text
        return 200, f"fault: {fault}"
    return 400, f"post an item to /orders, or one of {', '.join(FAULTS)} to /fault"


class Handler(BaseHTTPRequestHandler):
    timeout = 5  # an idle connection must not delay the shutdown for long

    def do_GET(self):
        while fault == "hang" and not stopping:
            time.sleep(0.1)
        path = self.path.partition("?")[0]
        if path == "/" and "text/html" in self.headers.get("Accept", ""):
            self.reply(200, Path(__file__).with_name("index.html").read_text(), "text/html")
        else:
            self.answer(get, path)

    def do_POST(self):
        length = self.headers.get("Content-Length", "")
        if length.isdecimal() and int(length) <= 1000:
            text = self.rfile.read(int(length)).decode(errors="replace")
            self.answer(post, self.path, text.strip())
        else:
            self.reply(400, "send at most 1000 bytes, with a Content-Length")

    def answer(self, function, *arguments):
        try:
            status, text = function(*arguments)
        except OSError as error:
            print(f"error: {error}", file=sys.stderr)
            status, text = 500, "internal error"
        self.reply(status, text)

    def reply(self, status, text, content_type="text/plain"):
        body = f"{text.rstrip()}\n".encode()
        self.send_response(status)
        self.send_header("Content-Type", f"{content_type}; charset=utf-8")
        self.send_header("Content-Length", len(body))
        self.send_header("X-Served-By", socket.gethostname())
        if self.path.endswith("?keep-alive") and not stopping:
            self.send_header("Connection", "keep-alive")
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, status):
        if status != 200 or self.path not in ("/health", "/ready"):
            client = self.client_address[0].removeprefix("::ffff:")
            sys.stdout.write(f"{client} {self.requestline!r} {status}\n")


class Server(ThreadingTCPServer):
    # Without HOST it accepts IPv4 and IPv6, because `localhost` can mean either.
    if ":" in HOST or (not HOST and socket.has_dualstack_ipv6()):
        address_family = socket.AF_INET6
    allow_reuse_address = True
    request_queue_size = 128
    timeout = 0.2

    def handle_error(self, _request, address):
        print(f"error: request from {address[0]}: {sys.exception()}", file=sys.stderr)


def stop(_signal, _frame):
    global stopping
    stopping = True


def main():
    if fault not in FAULTS:
        sys.exit(f"error: FAULT is {fault!r}, but must be one of {', '.join(FAULTS)}")
    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    start_time = time.monotonic() + START_DELAY
    while time.monotonic() < start_time and not stopping:
        time.sleep(0.1)
    # Leaving this block closes the port, and then waits for the requests in flight.
    with Server((HOST, PORT), Handler) as server:
        print(f"shop version {VERSION} listens on {HOST or '*'}:{PORT}")
        while not stopping and fault != "crash":
            server.handle_request()
        if fault == "crash":
            sys.exit("fatal: the order book is corrupt")
        print("stopping: finishing the requests in flight")
        # Closing would reset the connections that the kernel has already accepted.
        for _ in range(server.request_queue_size):
            if select.select([server], [], [], 0)[0]:
                server.handle_request()
    print("stopped")


if __name__ == "__main__":
    main()
