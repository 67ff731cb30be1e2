"""A service of a stack: the ServiceSpec is the one that Docker's own client sends."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from labkit.base.errors import CommandError
from labkit.commands.compose_file import load, render, render_model
from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.model import Project, ProjectOptions
from labkit.commands.compose_file.nodes import Source
from labkit.commands.docker.stack.loader import as_stack_file, find_ignored_keys, scoped_name
from labkit.commands.docker.stack.schema import validate
from labkit.commands.docker.stack.spec import service_spec
from labkit.daemon.swarm.api.request_bodies import read_service

HERE = Path(__file__).parent


def project(folder: Path, text: str) -> Project:
    (folder / "stack.yml").write_text(text)
    (folder / "conf").write_text("colour=blue")
    return load(
        ProjectOptions(folder, {"HOME": "/root"}, ["stack.yml"], project_name="labkit-stack")
    )


def test_a_stack_file_gives_the_same_service_spec_as_in_docker(tmp_path: Path) -> None:
    loaded = project(tmp_path, (HERE / "stack.yml").read_text())
    spec = read_service(service_spec("rich", "api", loaded, lambda kind, name: f"{kind}:{name}"))
    assert spec == json.loads((HERE / "stack_api.json").read_text())


def test_names_get_the_stack_prefix_unless_the_file_sets_one(tmp_path: Path) -> None:
    loaded = project(tmp_path, (HERE / "stack.yml").read_text())
    names = {key: scoped_name("rich", entry) for key, entry in loaded.networks.items()}
    assert (names["back"], names["front"]) == ("rich_back", "realname")


def test_keys_that_swarm_ignores_are_named() -> None:
    service = {"image": "a", "restart": "always", "links": ["b"], "container_name": "n",
               "privileged": False, "deploy": {}}  # fmt: skip
    ignored, deprecated = find_ignored_keys({"a": service})
    assert ignored == ["links", "restart"]
    assert list(deprecated) == ["container_name"]
    with pytest.raises(CommandError, match="mem_limit: Set resource limits"):
        find_ignored_keys({"a": {"mem_limit": "64m"}})


def test_a_service_without_an_image_says_that_swarms_build_nothing(tmp_path: Path) -> None:
    loaded = project(tmp_path, "services: {a: {build: .}}")
    with pytest.raises(CommandError) as caught:
        service_spec("s", "a", loaded, lambda *_: "")
    assert "does not build images" in str(caught.value.hint)


def test_config_output_is_a_stack_file_for_the_same_service(tmp_path: Path) -> None:
    loaded = project(tmp_path, (HERE / "stack.yml").read_text())
    text = render_model(as_stack_file(yaml.safe_load(render(loaded))), "yaml")
    assert "labkit-stack" not in text
    validate(parse(Source("config", text))[0])
    before, after = (
        service_spec("rich", "api", source, lambda *_: "id")
        for source in (loaded, project(tmp_path, text))
    )
    assert after == before
