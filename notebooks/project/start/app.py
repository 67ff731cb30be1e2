"""A poll: tea or coffee?"""

import os
import signal
import socket
import threading
from html import escape
from pathlib import Path

from flask import Flask, request
from werkzeug.serving import make_server

GREETING = os.environ.get("GREETING", "Hello from a container")
CHOICES = ["tea", "coffee"]  # single words
# The votes are in Redis if REDIS_HOST is set, and otherwise in files in DATA_DIR.
REDIS_HOST = os.environ.get("REDIS_HOST")
DATA_DIR = Path(os.environ.get("DATA_DIR", "/tmp"))

app = Flask(__name__)


def redis(command):
    """Send Redis a command whose reply is a number."""
    with socket.create_connection((REDIS_HOST, 6379), timeout=2) as connection:
        connection.sendall(f"{command}\r\n".encode())
        reply = connection.makefile().readline()
    if not reply.startswith(":"):
        raise OSError(f"Redis replied {reply!r}")
    return int(reply[1:])


def add_vote(choice):
    if REDIS_HOST:
        redis(f"RPUSH {choice} 1")
    else:
        with open(DATA_DIR / choice, "a") as file:
            file.write("1")


def count_votes(choice):
    if REDIS_HOST:
        return redis(f"LLEN {choice}")
    path = DATA_DIR / choice
    return len(path.read_text()) if path.exists() else 0


@app.route("/", methods=["GET", "POST"])
def home():
    if request.form.get("choice") in CHOICES:
        add_vote(request.form["choice"])
    buttons = [f'<button name="choice" value="{c}">{c}: {n}</button>' for c, n in votes().items()]
    return f"""<h1>{escape(GREETING)}</h1>
<form method="post">{" ".join(buttons)}</form>
<p>Served by {socket.gethostname()}</p>
"""


@app.get("/votes")
def votes():
    return {choice: count_votes(choice) for choice in CHOICES}


@app.get("/healthz")
def health():
    votes()  # fails if the storage does
    return "ok\n"


@app.errorhandler(OSError)
def storage_failed(error):
    message = f"The votes in {REDIS_HOST or DATA_DIR} are unavailable: {error}"
    app.logger.error(message)
    return f"{escape(message)}\n", 503


if __name__ == "__main__":
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    server = make_server("0.0.0.0", 5000, app, threaded=True)
    server.daemon_threads = False  # so that server_close() waits for requests in progress
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print("Listening on port 5000", flush=True)
    stopping.wait()
    server.shutdown()
    server.server_close()
