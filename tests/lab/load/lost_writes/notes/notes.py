"""Notes in Redis. PUT /notes/NAME queues one, the worker stores it, and GET /notes/NAME has it."""

import signal
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def redis(*words):
    with socket.create_connection(("redis", 6379), timeout=2) as connection:
        fields = "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)
        connection.sendall(f"*{len(words)}\r\n{fields}".encode())
        return read_reply(connection.makefile("rb"))


def read_reply(stream):
    line = stream.readline().decode().strip()
    if line[:1] in ("", "-"):
        raise ConnectionError(line)
    if line[1:] == "-1":
        return None
    if line[0] == "*":
        return [read_reply(stream) for _ in range(int(line[1:]))]
    return stream.read(int(line[1:]) + 2)[:-2].decode() if line[0] == "$" else line[1:]


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        try:
            redis("RPUSH", "jobs", f"{self.path} {text}")
        except OSError as error:
            return self.reply(503, str(error))
        return self.reply(202, "queued")

    def do_GET(self):
        try:
            text = "ready" if self.path == "/ready" else redis("GET", self.path)
        except OSError as error:
            return self.reply(503, str(error))
        return (
            self.reply(404, f"there is no {self.path}") if text is None else self.reply(200, text)
        )

    def reply(self, status, text):
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())


def store_jobs():
    jobs = redis("LRANGE", "jobs", "0", "99")
    time.sleep(1)  # the work
    for job in jobs:
        redis("SET", *job.split(" ", 1))
        redis("LREM", "jobs", "1", job)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
if sys.argv[1] == "web":
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
while True:
    try:
        store_jobs()
    except OSError as error:
        print(error, flush=True)
        time.sleep(1)
