"""`project start` on applications whose description is known, used as their developer would."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from labkit.client.selection import Selection
from labkit.commands.surface import BufferSurface
from labkit.load.application import read_application
from labkit.practice.project.start.command import describe
from tests.lab.conftest import Lab, private_lab

from .own_projects import Work

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


@pytest.fixture
def start(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> Callable[[Path, BufferSurface], None]:
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, lab.env[name])

    def start(directory: Path, surface: BufferSurface) -> None:
        client = SimpleNamespace(selection=Selection.from_environment())
        describe(SimpleNamespace(surface=surface, client=client, name="labkit"), directory)

    return start


class Developer(BufferSurface):
    """A user who sends a write and a read when asked to, and takes the first of any options."""

    def __init__(self, path: str, body: str, read: str) -> None:
        super().__init__(answers=[])
        self.requests = [(path, body), (read, "")]

    def ask(self, question: str, *, flag: str) -> str:
        if "stores nothing" not in question:
            return "1" if "number" in question else ""
        url = re.search(r"(http://localhost:\d+)/ ", self.stdout)[1]
        word = re.search(r"word\s+([a-z]+\d+)", self.stdout)[1]
        for path, body in self.requests:
            headers = {"Content-Type": "application/json"} if body.startswith("{") else {}
            headers |= {"Authorization": "Bearer example-token"} if "orders" in path else {}
            request = Request(url + path, body.replace("WORD", word).encode() or None, headers)
            build_opener(ProxyHandler({})).open(request, timeout=30).close()
        return ""


@pytest.mark.release
def test_one_use_describes_a_container_that_keeps_a_file(start, tmp_path: Path) -> None:
    script = r"""#!/bin/sh
[ $REQUEST_METHOD = POST ] && { printf '\0'; head -c $CONTENT_LENGTH; echo; } >> /srv/notes/all
printf 'Content-Type: text/plain\r\n\r\n'; cat /srv/notes/all
"""
    (tmp_path / "notes").write_text(script)
    (tmp_path / "Dockerfile").write_text(
        "FROM busybox\nEXPOSE 9999\nVOLUME /unused\nCOPY --chmod=755 notes /www/cgi-bin/\n"
        'RUN mkdir -p /srv/notes && touch /srv/notes/all\nCMD ["httpd", "-fp8080", "-h/www"]\n'
    )
    start(tmp_path, BufferSurface())
    assert "Not known: no use was recorded" in (tmp_path / "labkit.toml").read_text()
    start(tmp_path, user := Developer("/cgi-bin/notes", "text=WORD", "/cgi-bin/notes"))
    application = read_application(tmp_path)
    assert (application.port, application.health) == (8080, "/cgi-bin/notes"), user.stdout
    assert application.data_directory == "/srv/notes"
    assert application.requests == {
        "write": "POST /cgi-bin/notes text={{id}}",
        "read": "/cgi-bin/notes",
    }


@pytest.mark.parametrize("has_compose", [True, False])
def test_a_service_behind_compose_or_manifests_is_described(start, tmp_path, has_compose) -> None:
    Work("orders", 4 if has_compose else 7).write(tmp_path)
    expected = read_application(tmp_path)
    (tmp_path / "labkit.toml").unlink()
    if has_compose:
        (tmp_path / "kustomization.yaml").unlink()
    start(tmp_path, user := Developer("/orders", '{"item": "WORD"}', "/orders/1"))
    application = read_application(tmp_path)
    for name in ("image", "service", "port", "stores"):
        assert getattr(application, name) == getattr(expected, name), user.stdout
    assert application.requests["read"] == "/orders/{{response.id}}", user.stdout
    assert "example-token" not in (tmp_path / "labkit.toml").read_text()
