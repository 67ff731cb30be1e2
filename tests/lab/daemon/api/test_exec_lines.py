"""The connection of `docker exec` is served by the process's own shim, not by the daemon."""

from __future__ import annotations

import os
import signal
import socket
import time

import pytest

from tests.lab.conftest import Lab

_MANY = 3_000_000
_SCRIPT = (
    "echo begun; read word; echo got $word; "
    f"head -c {_MANY} /dev/zero | tr '\\0' x; echo; echo end; exit 7"
)
_HEADERS = (
    "Host: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
    "Content-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
)


def _begin(lab: Lab, script: str) -> tuple[str, socket.socket]:
    body = {"Cmd": ["sh", "-c", script], "AttachStdin": True, "AttachStdout": True}
    _, created = lab.request("POST", "/containers/box/exec", body)
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(20)
    client.connect(str(lab.paths.docker_socket))
    client.sendall(f"POST /exec/{created['Id']}/start HTTP/1.1\r\n{_HEADERS}".encode())
    return created["Id"], client


def _read_until(client: socket.socket, end: bytes) -> bytes:
    received = b""
    while end not in received:
        data = client.recv(1 << 16)
        assert data, f"the stream ended before {end!r}"
        received += data
    return received


def _text(stream: bytes) -> bytes:
    """Docker's frames without their headers."""
    received = b""
    while stream:
        assert stream[0] == 1, "only stdout was asked for"
        size = int.from_bytes(stream[4:8], "big")
        received, stream = received + stream[8 : 8 + size], stream[8 + size :]
    return received


def test_exec_streams_flow_while_the_daemon_is_suspended(clean_lab: Lab) -> None:
    lab = clean_lab
    lab.ok("run", "-d", "--name", "box", "busybox", "sleep", "1d")
    assert lab.process is not None
    exec_id, client = _begin(lab, _SCRIPT)
    with client:
        assert _read_until(client, b"begun\n").startswith(b"HTTP/1.1 101 ")
        os.kill(lab.process.pid, signal.SIGSTOP)
        try:
            client.sendall(b"it\n")
            rest = _read_until(client, b"end\n")
        finally:
            os.kill(lab.process.pid, signal.SIGCONT)
        assert client.recv(1 << 16) == b""
    assert _text(rest) == b"got it\n" + b"x" * _MANY + b"\nend\n"
    assert lab.request("GET", f"/exec/{exec_id}/json")[1]["ExitCode"] == 7


def test_the_exit_code_is_there_when_the_stream_has_ended(clean_lab: Lab) -> None:
    lab = clean_lab
    lab.ok("run", "-d", "--name", "box", "busybox", "sleep", "1d")
    for code in range(1, 30):
        exec_id, client = _begin(lab, f"exit {code}")
        with client:
            while client.recv(1 << 16):
                pass
        details = lab.request("GET", f"/exec/{exec_id}/json")[1]
        assert (details["Running"], details["ExitCode"]) == (False, code)


def test_clients_that_disconnect_at_once_do_not_affect_others(clean_lab: Lab) -> None:
    """Their descriptors' numbers are free again before the process starts."""
    lab = clean_lab
    lab.ok("run", "-d", "--name", "box", "busybox", "sleep", "1d")
    for _ in range(20):
        _, client = _begin(lab, "echo stray")
        client.close()
        exec_id, other = _begin(lab, "echo mine")
        with other:
            answer = _read_until(other, b"mine\n")
            assert b"stray" not in answer
            assert other.recv(1 << 16) == b""
        assert lab.request("GET", f"/exec/{exec_id}/json")[1]["ExitCode"] == 0
    assert "Traceback" not in lab.paths.daemon_log.read_text()


@pytest.mark.parametrize("tty", [False, True])
def test_a_late_reader_gets_the_response_headers_apart_from_the_stream(
    clean_lab: Lab, tty: bool
) -> None:
    """docker-py reads the head through a buffer, and what follows from the socket below it."""
    lab = clean_lab
    lab.ok("run", "-d", "--name", "box", "busybox", "sh", "-c", "echo hello; sleep 1d")
    body = {"Cmd": ["echo", "hello"], "AttachStdout": True, "Tty": tty}
    _, created = lab.request("POST", "/containers/box/exec", body)
    for path in (f"/exec/{created['Id']}/start", "/containers/box/attach?logs=1&stdout=1&stream=1"):
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(20)
            client.connect(str(lab.paths.docker_socket))
            client.sendall(f"POST {path} HTTP/1.1\r\n{_HEADERS}".encode())
            time.sleep(0.3)
            assert client.recv(1 << 16).endswith(b"\r\n\r\n")
            assert b"hello" in client.recv(1 << 16)


@pytest.mark.parametrize("terminal", [False, True])
@pytest.mark.parametrize("raw", [False, True])
def test_the_request_that_starts_an_exec_says_whether_output_is_framed(
    clean_lab: Lab, terminal: bool, raw: bool
) -> None:
    lab = clean_lab
    lab.ok("run", "-d", "--name", "box", "busybox", "sleep", "1d")
    body = {"Cmd": ["echo", "hi"], "AttachStdout": True, "Tty": terminal}
    _, created = lab.request("POST", "/containers/box/exec", body)
    output = lab.request("POST", f"/exec/{created['Id']}/start", {"Tty": raw})[1]
    text = b"hi\r\n" if terminal else b"hi\n"
    assert output.encode() == (text if raw else b"\1\0\0\0\0\0\0" + bytes([len(text)]) + text)
