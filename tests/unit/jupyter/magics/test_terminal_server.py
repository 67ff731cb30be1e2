"""A real Jupyter server with our extension: who may ask it, and what comes of it."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("jupyter_server_terminals", reason="jupyter-server-terminals is not installed")

from labkit.jupyter.magics.terminal import JupyterServer

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
TOKEN = "unit"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[JupyterServer]:
    """A server with folders of its own; it has ended when the tests have."""
    folder = tmp_path_factory.mktemp("jupyter")
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = int(probe.getsockname()[1])
    environment = {
        **os.environ,
        "JUPYTER_CONFIG_DIR": str(folder / "config"),
        "JUPYTER_DATA_DIR": str(folder / "data"),
        "JUPYTER_RUNTIME_DIR": str(folder / "runtime"),
        "IPYTHONDIR": str(folder / "ipython"),
        "PYTHONPATH": str(ROOT),
        "DOCKER_HOST": "unix:///nowhere/docker.sock",
    }
    with open(folder / "log", "wb") as log:
        process = subprocess.Popen(
            [
                sys.executable, "-m", "jupyter_server", "--no-browser", "--allow-root",
                "--ip=127.0.0.1", f"--port={port}", f"--IdentityProvider.token={TOKEN}",
                "--ServerApp.base_url=/base/", f"--ServerApp.root_dir={folder}",
                "--ServerApp.jpserver_extensions={'labkit.jupyter.server': True}",
            ],
            env=environment, stdout=log, stderr=log, cwd=folder, start_new_session=True,
        )  # fmt: skip
    instance = JupyterServer("127.0.0.1", port, "/base/", TOKEN)
    try:
        deadline = time.monotonic() + 60
        while True:
            assert process.poll() is None, (folder / "log").read_text()[-2000:]
            with contextlib.suppress(OSError):
                if instance.request("GET", "/api/terminals/docker_000000000000")[0] == 404:
                    break
            assert time.monotonic() < deadline, (folder / "log").read_text()[-2000:]
            time.sleep(0.1)
        yield instance
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGTERM)
        process.wait(30)


def _ask(server: JupyterServer, folder: Path, args: list[str], **more: Any) -> tuple[int, Any]:
    body = {"words": args, "cwd": str(folder), **more}
    return server.request("POST", "/api/terminals", body)


def _ended(server: JupyterServer, session: dict[str, Any]) -> dict[str, Any]:
    """What is known of a session when its program has ended, however long that takes."""
    while session["state"] == "running":
        _, session = server.request("GET", f"/api/terminals/{session['name']}?wait=2")
    return session


def test_a_short_session_keeps_its_output_and_exit_code(
    server: JupyterServer, tmp_path: Path
) -> None:
    status, session = _ask(server, tmp_path, ["--version"])
    assert status == 201
    session = _ended(server, session)
    assert session["state"] == "ended"
    assert session["exit_code"] == 0
    assert session["text"].startswith("Docker version")


def test_the_exit_code_is_the_clients(server: JupyterServer, tmp_path: Path) -> None:
    _, session = _ask(server, tmp_path, ["nosuch"])
    session = _ended(server, session)
    assert session["exit_code"] == 1
    assert "unknown command: docker nosuch" in session["text"]


def test_words_are_never_read_by_a_shell(server: JupyterServer, tmp_path: Path) -> None:
    _, session = _ask(server, tmp_path, [";touch", "made;", "$(touch made)"])
    session = _ended(server, session)
    assert "docker: unknown command" in session["text"]
    assert list(tmp_path.iterdir()) == []


def test_the_engine_is_the_one_the_kernel_has_chosen(server: JupyterServer, tmp_path: Path) -> None:
    selected = {"DOCKER_HOST": "unix:///chosen/by/kernel.sock"}
    _, session = _ask(server, tmp_path, ["ps"], environment=selected)
    session = _ended(server, session)
    assert "/chosen/by/kernel.sock" in session["text"]


def test_other_programs_are_refused(server: JupyterServer, tmp_path: Path) -> None:
    status, answer = _ask(server, tmp_path, ["ps"], environment={"LD_PRELOAD": "x"})
    assert status == 400
    assert "LD_PRELOAD" in answer["message"]
    status, answer = server.request("POST", "/api/terminals", {"shell_command": ["sh"]})
    assert status == 400


def _plain(server: JupyterServer, method: str, path: str, **headers: str) -> tuple[int, str]:
    """A request without the token, as a page of somebody else's would send it."""
    url = f"http://127.0.0.1:{server.port}/base/labkit{path}"
    body = json.dumps({"words": ["ps"], "cwd": "/"}).encode() if method == "POST" else None
    request = urllib.request.Request(url, body, headers, method=method)
    opener = urllib.request.build_opener(_Stay)
    try:
        with opener.open(request, timeout=20) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


class _Stay(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_: Any) -> None:
        return None


def test_an_unauthenticated_request_gets_nothing(server: JupyterServer) -> None:
    name = "docker_000000000000"
    forged = {"X-XSRFToken": "a", "Cookie": "_xsrf=a"}
    assert _plain(server, "POST", "/api/terminals")[0] == 403
    assert _plain(server, "POST", "/api/terminals", **forged)[0] == 403
    assert _plain(server, "GET", f"/api/terminals/{name}")[0] == 403
    assert _plain(server, "POST", f"/api/terminals/{name}/leave", **forged)[0] == 403


def test_a_forged_request_of_a_signed_in_browser_is_refused(server: JupyterServer) -> None:
    # A browser that has a cookie of the server, led to another site's form: no XSRF header.
    url = f"http://127.0.0.1:{server.port}/base/api/status?token={TOKEN}"
    with urllib.request.urlopen(url, timeout=60) as answer:
        cookies = answer.headers.get_all("Set-Cookie") or []
    login = "; ".join(cookie.partition(";")[0] for cookie in cookies if "username-" in cookie)
    assert login
    assert _plain(server, "GET", "/api/terminals/docker_000000000000", Cookie=login)[0] == 404
    assert _plain(server, "POST", "/api/terminals", Cookie=login)[0] == 403


def test_a_terminal_of_an_earlier_server_is_not_found(server: JupyterServer) -> None:
    status, answer = server.request("GET", "/api/terminals/docker_0123456789ab")
    assert status == 404
    assert "run the cell again" in answer["hint"]
    assert server.request("POST", "/api/terminals/docker_0123456789ab/leave")[0] == 404


def test_detaching_an_unattached_session_is_a_conflict(
    server: JupyterServer, tmp_path: Path
) -> None:
    _, session = _ask(server, tmp_path, ["--version"])
    _ended(server, session)
    status, answer = server.request("POST", f"/api/terminals/{session['name']}/leave")
    assert status == 409
    assert "is not attached to a container" in answer["message"]
