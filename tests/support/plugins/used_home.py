"""A pytest plugin that runs lessons on a computer whose owner has an engine and a cluster.

KUBECONFIG, Helm's variables and the current Docker context lead to a listener, and a connection to
it fails the test. So does a request for the lab that reaches the proxy of campus.py.

That is the default in LESSON_TESTS. Plain notebooks and commands are meant to
follow such settings, so their tests in those places have the mark `clean_home`.
"""

from __future__ import annotations

import hashlib
import json
import os
import socketserver
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from labkit.client import proxy_bypass
from labkit.client.selection import VARIABLES, Selection
from tests.support import campus

LESSON_TESTS = (
    "browser/jupyter/test_course_panel.py",
    "browser/instructor/test_instructor.py",
    "course",
    "lab/grading/test_papermill_marks.py",
    "lab/grading/test_supervised_exam.py",
    "unit/jupyter/test_lesson_terminals.py",
)
CONTEXT = "office"


class _Handler(socketserver.StreamRequestHandler):
    server: UsedHome
    timeout = 1

    def handle(self) -> None:
        line = b"(a connection)"
        with suppress(OSError):
            line = self.rfile.readline(200)
        self.server.requests.append(line.decode(errors="replace").strip())
        with suppress(OSError):
            self.wfile.write(b"HTTP/1.0 403 Forbidden\r\n\r\n")


class UsedHome(socketserver.TCPServer):
    """The listener, and the files in `directory` that lead to it."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.directory = directory
        self.requests: list[str] = []
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.variables = {
            "KUBECONFIG": str(directory / ".kube/config"),
            "HELM_KUBEAPISERVER": f"http://{self.address}",
            "DOCKER_CONFIG": str(directory / ".docker"),
            **campus.proxy_variables(lambda request: self.requests.append(request)),
        }
        proxies = {"httpProxy": self.variables.get("http_proxy"), "noProxy": "localhost"}
        files = {
            ".kube/config": {
                "current-context": CONTEXT,
                "contexts": [{"name": CONTEXT, "context": {"cluster": CONTEXT, "user": CONTEXT}}],
                "clusters": [{"name": CONTEXT, "cluster": {"server": f"http://{self.address}"}}],
                "users": [{"name": CONTEXT, "user": {}}],
            },
            ".docker/config.json": {"currentContext": CONTEXT, "proxies": {"default": proxies}},
            f".docker/contexts/meta/{hashlib.sha256(CONTEXT.encode()).hexdigest()}/meta.json": {
                "Name": CONTEXT,
                "Metadata": {},
                "Endpoints": {"docker": {"Host": f"tcp://{self.address}"}},
            },
        }
        for name, content in files.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(json.dumps(content))
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def take_requests(self) -> list[str]:
        """Return the first line of each request since the last call."""
        requests, self.requests = self.requests, []
        return requests


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "clean_home: follows the user's engine, as no lesson does")
    campus.enter_mount_namespace()  # before any lab starts


@pytest.fixture(scope="module", autouse=True)
def used_home(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[UsedHome | None]:
    """The home of a module, whose other fixtures may start kernels and servers."""
    places = [Path(__file__).parents[2] / name for name in LESSON_TESTS]
    is_used = any(map(request.path.is_relative_to, places))
    if not is_used or request.node.get_closest_marker("clean_home"):
        yield None
        return
    with UsedHome(tmp_path_factory.mktemp("used")) as home, pytest.MonkeyPatch.context() as patch:
        for name, value in home.variables.items():
            patch.setenv(name, value)
        campus.link_installation(home.directory, patch)
        with campus.search_domain(home.directory):
            yield home
        home.shutdown()


@pytest.fixture(autouse=True)
def _owner_left_alone(request: pytest.FixtureRequest, used_home: UsedHome | None) -> Iterator[None]:
    """Check the listener, and end a lesson that the test has begun in this process."""
    names = [*VARIABLES, *proxy_bypass.VARIABLES, "DOCKER_CONFIG"]
    before = {name: os.environ.get(name) for name in (*names, "http_proxy", "https_proxy")}
    if used_home and request.node.get_closest_marker("clean_home"):
        for name in used_home.variables:
            del os.environ[name]
    yield
    if used_home or Selection.from_environment().is_in_lesson:
        for name, value in before.items():
            os.environ.pop(name, None)
            if value is not None:
                os.environ[name] = value
    if used_home and (requests := used_home.take_requests()):
        pytest.fail(
            f"the owner's engine, cluster or proxy was contacted: {requests}", pytrace=False
        )
