"""The options of `config` that ask the registry or show variables.

Follows docs/reference/compose_config.md and cmd/compose/config.go of docker/compose.
"""

import json

from tests.unit.commands.compose.memory_engine import digest

PINNED = f"db@sha256:{'0' * 64}"
SHOP = f"""
services:
  web: {{image: 'app:${{TAG:-1}}', user: me}}
  db: {{image: '{PINNED}'}}
  job: {{build: .}}
"""
RESOLVED = f"app:1@sha256:{digest('app:1')}"


def test_tags_can_be_resolved_to_digests(compose):
    compose.write(SHOP)
    services = json.loads(compose("config --resolve-image-digests --format json").stdout)[
        "services"
    ]
    assert (services["web"]["image"], services["web"]["user"]) == (RESOLVED, "me")


def test_a_lock_file_has_only_the_images(compose):
    compose.write(SHOP)
    assert json.loads(compose("config --lock-image-digests --format json").stdout) == {
        "services": {"web": {"image": RESOLVED}, "db": {"image": PINNED}}
    }


def test_variables_can_be_listed_as_json(compose):
    compose.write(SHOP)
    assert json.loads(compose("config --variables --format json").stdout) == {
        "TAG": {"Name": "TAG", "DefaultValue": "1", "PresenceValue": "", "Required": False}
    }


def test_the_environment_includes_the_env_file(compose):
    compose.write(SHOP)
    compose.write("TAG=2", ".env")
    assert "TAG=2" in compose("config --environment").stdout.splitlines()
