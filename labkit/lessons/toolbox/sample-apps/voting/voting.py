"""The voting application. README.md describes its three services."""

import re
import select
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

from clients import postgres, redis

SCHEMA = "CREATE TABLE IF NOT EXISTS votes (what text)"
CHOICE = re.compile("[a-z]{1,40}")  # letters only, so a choice needs no escaping

stopping = False


def vote(path):
    if path.startswith("/queue"):
        return redis("PING")
    choice = path.partition("?")[2]
    if not CHOICE.fullmatch(choice):
        return "Tea or coffee?"
    redis(f"RPUSH votes {choice}")
    return f"Thank you for voting {choice}."


def result(_path):
    totals = postgres(f"{SCHEMA}; SELECT what || ' ' || count(*) FROM votes GROUP BY what")
    return "\n".join(sorted(totals)) or "nothing yet"


def work():
    votes = []
    while votes or not stopping:
        try:
            if not votes:
                votes = list(filter(CHOICE.fullmatch, redis("LPOP votes 100")))
            if votes:
                rows = ", ".join(f"('{choice}')" for choice in votes)
                postgres(f"{SCHEMA}; INSERT INTO votes VALUES {rows}")
                print(f"stored votes: {len(votes)}")
                votes = []
        except OSError as error:
            print(f"error: {error}", file=sys.stderr)
        time.sleep(0.2)


class Handler(BaseHTTPRequestHandler):
    timeout = 5  # an idle connection must not delay the shutdown for long

    def do_GET(self):
        try:
            status, text = 200, "ok" if self.path == "/health" else self.server.page(self.path)
        except OSError as error:
            print(f"error: {error}", file=sys.stderr)
            status, text = 503, "Unavailable. Try again."
        body = f"{text}\n".encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_request(self, status):
        if status != 200 or self.path != "/health":
            super().log_request(status)


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128
    timeout = 0.2


def serve(page):
    # Leaving this block closes the port, and then waits for the requests in flight.
    with Server(("", 8080), Handler) as server:
        server.page = page
        while not stopping or select.select([server], [], [], 0)[0]:
            server.handle_request()


def stop(_signal, _frame):
    global stopping
    stopping = True


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, stop)
    match sys.argv[1:]:
        case ["vote"]:
            serve(vote)
        case ["result"]:
            serve(result)
        case ["worker"]:
            work()
        case _:
            sys.exit("error: the command must be vote, worker or result")
