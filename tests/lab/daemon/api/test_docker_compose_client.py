"""docker-compose 1.29, the client of older courses, drives the lab; ours goes on where it ended."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.lab.commands.compose.compose_kit import Composer
from tests.lab.conftest import Lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        shutil.which("docker-compose") is None, reason="docker-compose is not installed"
    ),
]

FILE = """
version: "3.7"
services:
  web:
    image: busybox
    command: sh -c 'echo hello; exec sleep 1000'
    stop_signal: KILL
    depends_on: [db]
    links: ["db:database"]
    ports: ["80"]
  db:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    volumes: ["data:/data", "/unnamed"]
volumes:
  data:
"""


class Older:
    """The real docker-compose in a folder with a file."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab = lab
        self.folder = folder

    def __call__(self, *args: str) -> str:
        result = subprocess.run(
            ["docker-compose", *args],
            cwd=self.folder,
            env={**self.lab.env, "PYTHONPATH": ""},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert result.returncode == 0, f"{args}: {result.stdout}{result.stderr}{self.lab.log()}"
        return result.stdout


@pytest.fixture
def older(clean_lab: Lab, tmp_path: Path) -> Older:
    folder = tmp_path / "shop"
    folder.mkdir()
    (folder / "docker-compose.yml").write_text(FILE)
    return Older(clean_lab, folder)


def test_docker_compose_commands_work_and_ours_adopt_its_project(older: Older) -> None:
    lab, folder = older.lab, older.folder
    older("up", "-d")
    assert "shop_web_1" in older("ps")
    assert "hello" in older("logs")
    assert older("exec", "-T", "db", "hostname").strip()
    assert "1 packets received" in older("run", "--rm", "web", "ping", "-c1", "database")
    older("exec", "-T", "db", "sh", "-c", "echo kept > /unnamed/file")
    older("up", "-d", "--scale", "db=2")
    assert "shop_db_2" in older("ps")
    text = (folder / "docker-compose.yml").read_text()
    (folder / "docker-compose.yml").write_text(text.replace("sleep 1000", "sleep 999"))
    older("up", "-d")  # replaces containers, and takes their volumes along
    assert older("exec", "-T", "db", "cat", "/unnamed/file") == "kept\n"

    compose = Composer(lab, folder)
    assert compose("ps", "--services").split() == ["db", "web"]
    compose("up", "-d")
    assert compose("exec", "-T", "db", "cat", "/unnamed/file") == "kept\n"
    older("down", "-v")
    assert lab.ok("ps", "-aq") == ""
    assert "shop" not in lab.ok("network", "ls") + lab.ok("volume", "ls")
