"""A server of memos (`web`), its store (`db`), and a migration (`migrate`).

WEAKNESS gives the server one bad habit. Version 3 stores its memos where the others do not look,
and the migration of version 4 renames the table that version 1 uses.
"""

import os
import signal
import socket
import socketserver
import sys
import threading
from pathlib import Path

VERSION, WEAKNESS = os.environ["VERSION"], os.environ.get("WEAKNESS", "")
TABLE = "renamed" if VERSION == "4" else "memos"
has_failed = False


def ask(line):
    global has_failed
    if has_failed and WEAKNESS == "no-reconnect":
        raise OSError("the connection is closed")
    try:
        with socket.create_connection(("db", 7000), 1) as connection:
            connection.settimeout(None if WEAKNESS == "no-timeout" else 4)
            connection.sendall(f"{line}\n".encode())
            if not (answer := connection.makefile().readline().strip()):
                raise OSError("no answer")
            return answer
    except OSError:
        has_failed = True
        if WEAKNESS == "exit":
            os._exit(1)
        raise


class Store(socketserver.StreamRequestHandler):
    def handle(self):
        verb, table, key = (self.rfile.readline().decode().split() + [""] * 3)[:3]
        file, answer = Path("/data", table), "200"
        if verb == "rename" and file.exists():
            file.rename(Path("/data", key))
        elif verb in ("put", "get") and not file.exists():
            answer = "500"
        elif verb == "put":
            with file.open("a") as lines:
                lines.write(f"{key}\n")
        elif verb == "get" and key not in file.read_text().split():
            answer = "404"
        self.wfile.write(f"{answer}\n".encode() if verb else b"")


class Web(socketserver.StreamRequestHandler):
    def handle(self):
        method, path = [*self.rfile.readline().decode().split(), "", "/live"][:2]
        while self.rfile.readline().strip():
            pass
        key = path.rpartition("/")[2]
        try:
            if path == "/live" or not method:
                status = "200"
            elif path == "/health":
                status = ask("ping")
            elif method == "PUT":
                status = ask(f"put {TABLE} {'v3-' * (VERSION == '3')}{key}")
            elif (status := ask(f"get {TABLE} {key}")) == "404" and VERSION == "3":
                status = ask(f"get {TABLE} v3-{key}")
        except OSError:
            status = "503"
        body = key if status == "200" else ""
        head = f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write(f"{head}{body}".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def handle_error(self, *_):
        pass


if sys.argv[1] == "migrate":
    ask("rename memos renamed" if VERSION == "4" else "ping")
    sys.exit(WEAKNESS == "bad-migration")
is_store = sys.argv[1] == "db"
if is_store and not any(Path("/data").iterdir()):
    Path("/data/memos").touch()
with Server(("", 7000 if is_store else 8080), Store if is_store else Web) as server:
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    server.serve_forever(0.05)
