"""A catalog of books. README.md describes the commands."""

import argparse
import os
import signal
import sqlite3
import sys
import threading
from contextlib import closing
from pathlib import Path

from flask import Flask, Response
from werkzeug.serving import make_server

app = Flask(__name__)


def connect():
    return closing(sqlite3.connect(os.environ.get("LIBRARY_DB", "library.db")))


@app.get("/")
def name():
    return Response(os.environ.get("LIBRARY_NAME", "library") + "\n", mimetype="text/plain")


@app.get("/books")
def books():
    with connect() as database:
        return dict(database.execute("SELECT title, copies FROM books"))


def migrate(database):
    database.execute("CREATE TABLE IF NOT EXISTS migrations (name text PRIMARY KEY)")
    applied = {row[0] for row in database.execute("SELECT name FROM migrations")}
    for path in sorted(Path(__file__).with_name("migrations").iterdir()):
        if path.suffix == ".sql" and path.name not in applied:
            database.executescript("BEGIN;" + path.read_text())
            database.execute("INSERT INTO migrations VALUES (?)", [path.name])
            database.commit()
            print(f"{path.name}: applied")


def dump(database):
    print(*database.iterdump(), sep="\n")


def restore(database):
    statements = sys.stdin.read()
    if not statements.strip():
        sys.exit("error: there is no dump on standard input")
    with closing(sqlite3.connect(":memory:")) as restored:
        restored.executescript(statements)
        restored.backup(database)


def serve(address):
    server = make_server(address, 8000, app, threaded=True)
    server.daemon_threads = False  # so that it finishes the requests in flight
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start())
    print(f"listening on {address}:8000", flush=True)
    server.serve_forever()


def main():
    commands = {"migrate": migrate, "dump": dump, "restore": restore}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["serve", *commands])
    parser.add_argument("--bind", default="127.0.0.1", help="where to listen (%(default)s)")
    options = parser.parse_args()
    if options.command == "serve":
        serve(options.bind)
    else:
        with connect() as database:
            commands[options.command](database)


if __name__ == "__main__":
    main()
