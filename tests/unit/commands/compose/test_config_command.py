"""`compose config` and its aspects, as a terminal shows them."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.compose import main
from labkit.commands.surface import BufferSurface
from tests.unit.commands.compose_file.file_kit import write

FILE = """
services:
  web: {image: 'nginx:${TAG:-1}', depends_on: [app]}
  app: {build: ., environment: {KEY: '${KEY:?needed}'}, volumes: ['data:/d']}
  tool: {image: t, profiles: [debug]}
volumes: {data: , spare: }
"""


@pytest.fixture(autouse=True)
def _project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, shop__compose_yaml=FILE)
    monkeypatch.chdir(tmp_path / "shop")
    monkeypatch.setenv("KEY", "k")
    monkeypatch.delenv("TAG", raising=False)


def config(*args: str) -> tuple[int, str, str]:
    surface = BufferSurface()
    engine = Client(Selection.from_environment(), "unix:///nowhere/docker.sock")  # nobody is asked
    code = main(["config", *args], client=engine, surface=surface, cwd=Path.cwd())
    return code, surface.stdout, surface.stderr + "\n".join(surface.hints)


@pytest.mark.parametrize(
    ("args", "lines"),
    [
        (("--services",), ["app", "web"]),
        (("--volumes",), ["data"]),
        (("--networks",), ["default"]),
        (("--images",), ["shop-app", "nginx:1"]),
        (("--images", "app"), ["shop-app"]),
        (("--profiles",), ["debug"]),
        (("-q",), []),
    ],
)
def test_a_listing_option_prints_one_line_per_item(args: tuple[str, ...], lines: list[str]) -> None:
    assert config(*args) == (0, "".join(f"{line}\n" for line in lines), "")


def test_config_prints_yaml_or_json_to_stdout_or_a_file(tmp_path: Path) -> None:
    assert config()[1].startswith("name: shop\nservices:\n  app:\n")
    model = json.loads(config("--format", "json")[1])
    assert list(model["volumes"]) == ["data"]
    assert config("-o", "out.yaml")[1] == ""
    assert (tmp_path / "shop" / "out.yaml").read_text() == config()[1]


def test_config_lists_variables_or_leaves_them_uninterpolated() -> None:
    _, out, _ = config("--variables")
    assert [line.split() for line in out.splitlines()[1:]] == [
        ["KEY", "true"],
        ["TAG", "false", "1"],
    ]
    assert "image: nginx:${TAG:-1}\n" in config("--no-interpolate")[1]


def test_hash_covers_each_service_and_refuses_an_unknown_one() -> None:
    _, out, _ = config("--hash", "*")
    assert [line.split()[0] for line in out.splitlines()] == ["app", "web"]
    code, _, error = config("--hash", "wbe")
    assert (code, error.splitlines()[0]) == (1, "no such service: wbe")


def test_a_missing_variable_is_reported_with_its_position(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KEY")
    code, _, error = config()
    assert code == 1
    assert "services.app.environment.KEY: required variable KEY is missing a value: needed" in error
    assert "compose.yaml:4:38: set it in the shell" in error


def test_the_services_are_drawn_as_a_graph() -> None:
    surface = BufferSurface()
    engine = Client(Selection.from_environment(), "unix:///nowhere/docker.sock")
    args = ["alpha", "viz", "--image", "--spaces"]
    assert main(args, client=engine, surface=surface, cwd=Path.cwd()) == 0
    lines = surface.stdout.splitlines()
    assert lines[:2] == ['digraph "shop" {', " layout=dot;"]
    assert "<b>Image:</b><br/>nginx:1<" in surface.stdout
    assert lines[-3:] == [' "web" -> "app";', "}", ""]
