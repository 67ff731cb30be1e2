"""What `config` prints, which services a command means, and when a container is out of date."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from labkit.commands.compose_file import (
    ComposeFileError,
    image_of,
    object_hash,
    profiles_of,
    render,
    select,
    service_hash,
    without_unused,
)
from tests.unit.commands.compose_file.file_kit import project, refusal

SHOP = """
name: shop
x-top: {a: 1}
services:
  web:
    build: .
    command: echo "$$HOME" '<b>'
    environment: {N: '8080', E: '', T: 'true', L: "a\\nb", S: '*x', Y: 'yes'}
    depends_on: [db]
    x-own: 1
  db: {image: pg, volumes: ['data:/d']}
  mail: {image: m, profiles: [dev, test], depends_on: [db]}
volumes: {data: , spare: }
"""


def test_yaml_is_laid_out_as_composes_own(tmp_path: Path) -> None:
    pruned = without_unused(project(tmp_path, SHOP))
    assert (
        render(pruned)
        == f"""\
name: shop
services:
  db:
    image: pg
    networks:
      default: null
    volumes:
      - type: volume
        source: data
        target: /d
        volume: {{}}
  web:
    build:
      context: {tmp_path}
      dockerfile: Dockerfile
    command:
      - echo
      - $$HOME
      - <b>
    depends_on:
      db:
        condition: service_started
        required: true
    environment:
      E: ""
      L: |-
        a
        b
      "N": "8080"
      S: '*x'
      T: "true"
      "Y": "yes"
    networks:
      default: null
    x-own: 1
networks:
  default:
    name: shop_default
volumes:
  data:
    name: shop_data
x-top:
  a: 1
"""
    )


def test_json_output_has_gos_key_order_escaping_and_nulls(tmp_path: Path) -> None:
    text = render(without_unused(project(tmp_path, SHOP)), "json")
    model = json.loads(text)
    assert list(model) == ["name", "services", "networks", "volumes", "x-top"]
    assert '"\\u003cb\\u003e"' in text
    assert model["services"]["db"]["command"] is None
    assert model["networks"] == {"default": {"name": "shop_default", "ipam": {}}}
    assert "x-own" not in model["services"]["web"]


def test_a_rendered_project_loads_unchanged(tmp_path: Path) -> None:
    once = project(tmp_path, SHOP)
    (tmp_path / "again").mkdir()
    for form in ("yaml", "json"):
        reloaded = project(tmp_path / "again", render(once, form))  # type: ignore[arg-type]
        assert render(reloaded) == render(once) or form == "json"
        for name in once.services:
            assert service_hash(reloaded.services[name]) == service_hash(once.services[name])


# --- which services


def test_profiles_enable_services(tmp_path: Path) -> None:
    assert list(project(tmp_path, SHOP).services) == ["db", "web"]
    for more in ({"profiles": ["dev"]}, {"environ": {"COMPOSE_PROFILES": "x, test"}}):
        assert list(project(tmp_path, **more).services) == ["db", "mail", "web"]
    assert list(project(tmp_path, profiles=["*"]).disabled) == []
    assert profiles_of(project(tmp_path)) == ["dev", "test"]


def test_naming_a_service_enables_it_and_brings_what_it_needs(tmp_path: Path) -> None:
    loaded = project(tmp_path, SHOP)
    assert list(select(loaded, ["mail"]).services) == ["db", "mail"]
    assert list(select(loaded, ["web"], dependencies=False).services) == ["web"]
    assert select(loaded, []) is loaded
    with pytest.raises(ComposeFileError, match="no such service: wbe") as caught:
        select(loaded, ["wbe"])
    assert caught.value.hint == "did you mean 'web'?"


def test_an_optional_dependency_in_a_disabled_profile_is_dropped(tmp_path: Path) -> None:
    loaded = project(
        tmp_path,
        """
        services:
          a: {image: x, depends_on: {b: {condition: service_started, required: false}}}
          b: {image: x, profiles: [p]}
        """,
    )
    assert loaded.services["a"].get("depends_on", {}) == {}
    assert "b" in project(tmp_path, profiles=["p"]).services["a"]["depends_on"]


def test_a_service_in_a_profile_may_need_one_in_another(tmp_path: Path) -> None:
    text = """
        services:
          a: {image: x, profiles: [p], depends_on: [b]}
          b: {image: x, profiles: [q]}
        """
    loaded = project(tmp_path, text)
    with pytest.raises(ComposeFileError, match='"a" depends on undefined service "b"'):
        select(loaded, ["a"])
    assert 'depends on undefined service "b"' in refusal(tmp_path, profiles=["p"]).reason


def test_unused_resources_are_omitted_unless_requested(tmp_path: Path) -> None:
    loaded = project(tmp_path, SHOP)
    assert list(loaded.volumes) == ["data", "spare"]
    assert list(without_unused(loaded).volumes) == ["data"]


def test_the_image_of_a_build_is_named_after_project_and_service(tmp_path: Path) -> None:
    loaded = project(tmp_path, SHOP)
    assert [image_of(loaded, name) for name in loaded.services] == ["pg", "shop-web"]


# --- the hash


def test_the_hash_is_that_of_docker_compose() -> None:
    """A golden value of docker/compose (pkg/compose/hash_test.go, TestHashGoldenValues)."""
    service = {
        "image": "nginx:latest",
        "command": ["nginx", "-g", "daemon off;"],
        "entrypoint": None,
        "user": "nobody",
        "tty": True,
        "stdin_open": True,
        "restart": "always",
        "environment": {"A": "1", "B": None},
        "labels": {"com.example": "v"},
        "annotations": {"note": "x"},
        "cap_add": ["NET_ADMIN"],
        "extra_hosts": ["alpha=10.0.0.1"],
        "deploy": {"replicas": 3, "resources": {}, "placement": {}},
        "ports": [{"target": 80, "published": "8080", "protocol": "tcp", "mode": ""}],
        "healthcheck": {"test": ["CMD", "true"]},
        "volumes": [{"type": "volume", "source": "data", "target": "/data"}],
        "networks": {"default": None},
    }
    expected = "75bc312132c71fac4971d123202631b6978ac9d796336621af744d46611b42a2"
    assert service_hash(service) == expected


def test_networks_and_volumes_have_docker_composes_hashes_too() -> None:
    """Golden values of the same test."""
    network = object_hash("networks", {"name": "proj_default", "driver": "bridge"})
    assert network == "eeef29d8955b1d4e9382986e213c80789065d989d7a6d035163e0180159aaac0"
    volume = object_hash("volumes", {"name": "proj_data"})
    assert volume == "dd3953f0ff20e0f9044086b0483690f2cc2b4653e57aaaa5fa8ea2735da61000"


def test_only_what_changes_a_container_changes_the_hash(tmp_path: Path) -> None:
    def digest(more: str) -> str:
        text = f"services: {{a: {{image: x, {more}}}, b: {{image: x}}}}"
        return service_hash(project(tmp_path, text).services["a"])

    plain = digest("tty: false")
    for same in (
        "scale: 3",
        "depends_on: [b]",
        "pull_policy: always",
        "build: .",
        "x-note: 1",
        "environment: {}",
    ):
        assert digest(same) == plain, same
    for other in ("tty: true", "command: a", "environment: [A=1]", "labels: {a: b}"):
        assert digest(other) != plain, other
