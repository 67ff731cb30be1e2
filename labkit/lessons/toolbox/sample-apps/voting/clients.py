"""Minimal clients, so that the image builds offline. In your own code, use redis-py and psycopg."""

import hashlib
import hmac
import secrets
import socket
from base64 import b64decode, b64encode
from pathlib import Path

PROTOCOL_3 = 3 << 16
SASL, SASL_CONTINUE = 10, 11


def connect(host, port):
    try:
        with socket.create_connection((host, port), timeout=2) as connection:
            connection.settimeout(10)
            return connection.makefile("rwb")  # keeps the socket open
    except OSError as error:
        raise ConnectionError(f"cannot connect to {host}:{port}: {error}") from error


def redis(command):
    """Run a command whose reply is a word, a number or a list of words."""
    with connect("redis", 6379) as stream:
        stream.write(f"{command}\r\n".encode())
        stream.flush()
        reply = stream.readline().decode().strip()
        if reply.startswith(("+", ":")):
            return reply[1:]
        if reply.startswith("*"):
            lines = [stream.readline().decode().strip() for _ in range(2 * int(reply[1:]))]
            return lines[1::2]  # each word follows its length
        raise ConnectionError(f"redis: {reply or 'the connection was closed'}")


def postgres(query):
    """Run a query with at most one column, and return its values."""
    with connect("db", 5432) as stream:
        log_in(stream)
        send(stream, b"Q", f"{query}\0".encode())
        # A data row begins with the number of columns and the length of the first.
        values = [body[6:].decode() for kind, body in replies(stream) if kind == b"D"]
        send(stream, b"X", b"")
        return values


def send(stream, kind, body):
    stream.write(kind + (len(body) + 4).to_bytes(4) + body)
    stream.flush()


def replies(stream):
    """Yield PostgreSQL's messages until it is ready for a query."""
    while len(header := stream.read(5)) == 5:
        kind, body = header[:1], stream.read(int.from_bytes(header[1:]) - 4)
        if kind == b"E":
            message = body.partition(b"\0M")[2].partition(b"\0")[0]
            raise ConnectionError(f"db: {message.decode()}")
        if kind == b"Z":
            return
        yield kind, body
    raise ConnectionError("db: the connection was closed")


def log_in(stream):
    """Prove the password with SCRAM-SHA-256 (RFC 5802). The server's proof is not verified."""
    password = Path("/run/secrets/password").read_bytes().rstrip(b"\n")
    greeting = f"n=,r={secrets.token_hex()}".encode()
    send(stream, b"", PROTOCOL_3.to_bytes(4) + b"user\0postgres\0\0")
    for kind, body in replies(stream):
        request = int.from_bytes(body[:4]) if kind == b"R" else None
        if request == SASL:
            message = b"n,," + greeting
            send(stream, b"p", b"SCRAM-SHA-256\0" + len(message).to_bytes(4) + message)
        elif request == SASL_CONTINUE:
            challenge = body[4:]
            nonce, salt, rounds = (field[2:] for field in challenge.split(b","))
            salted = hashlib.pbkdf2_hmac("sha256", password, b64decode(salt), int(rounds))
            key = hmac.digest(salted, b"Client Key", "sha256")
            response = b"c=biws,r=" + nonce
            transcript = b",".join([greeting, challenge, response])
            signature = hmac.digest(hashlib.sha256(key).digest(), transcript, "sha256")
            proof = bytes(a ^ b for a, b in zip(key, signature, strict=True))
            send(stream, b"p", response + b",p=" + b64encode(proof))
