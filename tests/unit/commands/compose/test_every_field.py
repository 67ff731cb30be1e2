"""Every field that the compose specification knows works, or is refused or warned about by name."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

import labkit.commands
from labkit.commands.compose.convert.host_config import PASSTHROUGH_FIELDS
from labkit.commands.compose.execution.images import _BUILD_FLAGS, _policy
from labkit.commands.compose.execution.images import _NEEDS_BUILDKIT as REFUSED
from labkit.commands.compose.execution.images import _WITHOUT_EFFECT as WARNED_IN_BUILDS
from labkit.commands.compose_file.normalize import _SWARM_ONLY_KEYS, _UNSUPPORTED_KEYS
from labkit.commands.compose_file.schema import BUILD, FILE, SERVICE

ROOT = Path(labkit.commands.__file__).parent
# Without the modules that only declare fields and flags.
MODULES = [
    str(path.relative_to(ROOT))
    for package in ("compose", "compose_file")
    for path in (ROOT / package).rglob("*.py")
    if path.stem not in ("schema", "tables", "short_syntax", "collection_kinds")
]


def read_by(*names: str) -> set[str]:
    """Every word in quotes in these modules: a field that none of them has is read nowhere."""
    text = "".join((ROOT / name).read_text() for name in names)
    return set(re.findall(r"""["'](\w+)["']""", text))


def test_every_field_of_a_service_is_used_or_warned_about():
    assert SERVICE.fields.keys() - read_by(*MODULES) - _UNSUPPORTED_KEYS.keys() == set()
    assert PASSTHROUGH_FIELDS.keys() <= SERVICE.fields.keys()


# Hints for other programs: nothing that Compose does depends on them.
_SAID_TO_OTHERS = {"app_protocol", "consistency"}


def fields_in(kind, path: str, observed: set[int]):
    """Every field of the specification with its place."""
    if id(kind) in observed:
        return
    observed.add(id(kind))
    for name, entry in getattr(kind, "fields", {}).items():
        yield f"{path}.{name}", name
        yield from fields_in(entry, f"{path}.{name}", observed)
    if hasattr(kind, "entry"):
        yield from fields_in(kind.entry, f"{path}[]", observed)


def test_every_nested_field_is_used_or_warned_about():
    handled = read_by(*MODULES) | _SAID_TO_OTHERS
    warned = tuple(
        f".services[].{key}"
        for key in (*_UNSUPPORTED_KEYS, *(f"deploy.{key}" for key in _SWARM_ONLY_KEYS))
    )
    locations = list(fields_in(FILE, "", set()))
    assert len(locations) > 200
    assert [
        location
        for location, name in locations
        if name not in handled and not location.startswith(warned)
    ] == []


def test_every_field_of_a_build_is_used_refused_or_warned_about():
    handled = (
        read_by("compose/execution/images.py")
        | set(_BUILD_FLAGS)
        | set(REFUSED)
        | set(WARNED_IN_BUILDS)
    )
    assert BUILD.fields.keys() - handled == set()


@pytest.mark.parametrize(
    ("policy", "age_s", "means"),
    [
        ("daily", 3600, "missing"),
        ("daily", 90_000, "always"),
        ("weekly", 90_000, "missing"),
        ("every_1h30m", 5000, "missing"),
        ("every_1h30m", 6000, "always"),
        ("refresh", 90_000, "always"),
        ("if_not_present", 90_000, "missing"),
        ("build", 1, "build"),
        (None, 1, "missing"),
    ],
)
def test_an_image_is_pulled_again_when_it_is_old_enough(policy, age_s, means):
    tagged = datetime.fromtimestamp(time.time() - age_s, UTC).strftime(
        "%Y-%m-%dT%H:%M:%S.000000123Z"
    )
    image = {"Metadata": {"LastTagTime": tagged}}
    assert _policy({"pull_policy": policy}, "", image) == means
    assert _policy({"pull_policy": "daily"}, "", None) == "always"
    assert _policy({"pull_policy": "daily"}, "", {"Metadata": {}}) == "always"
