"""constraints.txt: what `make lab` and `make test` install is what was tried."""

import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())


def wanted():
    """What the project asks for itself, its extras and what compiles it included."""
    project = PROJECT["project"]
    lists = [project["dependencies"], *project["optional-dependencies"].values()]
    lists += [PROJECT["build-system"]["requires"]]
    requirements = [Requirement(line) for some in lists for line in some]
    return [entry for entry in requirements if entry.name != "labkit"]


@pytest.mark.parametrize("python", ["3.11.9", "3.12.9", "3.13.9"])
def test_every_dependency_has_one_tried_version_within_its_range(python):
    environment = {"python_full_version": python, "python_version": python.rpartition(".")[0]}
    pinned = {}
    for line in (ROOT / "constraints.txt").read_text().splitlines():
        requirement = Requirement(line)
        if requirement.marker is None or requirement.marker.evaluate(environment):
            pinned.setdefault(canonicalize_name(requirement.name), []).append(requirement)
    for requirement in wanted():
        (pin,) = pinned.get(canonicalize_name(requirement.name), ["nothing"])
        assert pin != "nothing", f"{requirement.name} has no version there: make lock"
        (version,) = pin.specifier
        assert version.operator == "=="
        assert requirement.specifier.contains(version.version), f"{requirement}: make lock"


def test_the_lock_file_leaves_the_choice_of_a_registry_to_the_machine():
    text = (ROOT / "constraints.txt").read_text()
    assert "://" not in text
    assert "-url" not in text
