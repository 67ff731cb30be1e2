"""A student keeps the variant that their incident was built with, whatever the catalogue offers."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.practice.drills import incident
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.incident import drill_of, evidence_of, own_drill
from labkit.practice.drills.incident_setup import _earlier_variant
from labkit.records.labs.incident_records import IncidentRecord, VariantRecord, save_incident

pytestmark = pytest.mark.long

RELEASED = json.loads(Path(__file__).with_name("variants-0.8.0.json").read_text())
MOUNT_POINT = VariantRecord(1, "volumes-mount-point", drill_of("volumes", 1).seed)


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    return tmp_path


@pytest.fixture
def later_catalogue(monkeypatch):
    """Every incident has a further variant, and the others in another order."""
    for each in INCIDENTS.values():
        first, *others = each.variants.items()
        monkeypatch.setattr(each, "variants", dict([("new", first[1]), *others, first]))


def summary(drill):
    return [drill.names[0], drill.values["app"]]


def world_with(answer, variants=None, seed=1):
    return SimpleNamespace(
        seed=seed,
        target="",
        variants=variants,
        exercise=None,
        answer=lambda _: answer,
        require_user_ids=bool,
    )


def save(variant):
    names = {"variant_name": variant.name, "values_seed": variant.values_seed}
    save_incident(
        IncidentRecord("volumes", variant.seed, "07-volumes", "/", [], "", **names),
        LabPaths.from_environment(),
    )


@pytest.mark.usefixtures("later_catalogue")
@pytest.mark.parametrize("name", RELEASED)
def test_a_seed_selects_what_it_did_in_the_release(name):
    assert [summary(drill_of(name, seed)) for seed in range(24)] == RELEASED[name]


@pytest.mark.usefixtures("later_catalogue")
@pytest.mark.parametrize("name", RELEASED)
def test_a_record_of_the_release_keeps_its_variant_in_a_later_catalogue(name, home):
    (home / "incidents").mkdir()
    for seed, expected in enumerate(RELEASED[name]):
        fields = {"name": name, "seed": seed, "exercise": "", "parent": "/", "subjects": []}
        (home / f"incidents/{name}.json").write_text(json.dumps({**fields, "where_to_look": ""}))
        assert summary(own_drill(name, seed, LabPaths.from_environment())) == expected


def test_check_hint_and_a_new_start_follow_the_record(tmp_path):
    save(MOUNT_POINT)
    world = world_with("/srv/shop-50415/db/orders")
    world.exercise = tmp_path
    (tmp_path / "exercise.toml").write_text('[variants]\nvolumes = ["volumes-owner"]\n')
    assert incident.judge_evidence(world, "volumes").passed
    assert "bakery611" in "".join(incident.hints("volumes", for_evidence=True)(world))
    assert _earlier_variant("volumes", LabPaths.from_environment()) == MOUNT_POINT


def test_the_grader_ignores_the_instructors_own_lab():
    save(VariantRecord(1, "volumes-owner", 5))
    assert incident.judge_evidence(world_with("/srv/shop-50415/db/orders", {}), "volumes").passed


def test_a_record_of_another_seed_does_not_count():
    save(MOUNT_POINT)
    answer = evidence_of(drill_of("volumes", 6)).answer
    assert incident.judge_evidence(world_with(answer, seed=6), "volumes").passed


def test_the_saved_notebook_has_the_variant_when_the_lab_is_gone(tmp_path, monkeypatch):
    entry = {"seed": 1, "name": "volumes-owner", "values_seed": 5}
    output = {"metadata": {"labkit": {"variants": {"volumes": entry}}}}
    folder = tmp_path / "07-volumes"
    folder.mkdir()
    (folder / "07-volumes.ipynb").write_text(json.dumps({"cells": [{"outputs": [output]}]}))
    monkeypatch.chdir(folder)
    assert _earlier_variant("volumes", LabPaths.from_environment()) == VariantRecord(
        1, "volumes-owner", 5
    )
