"""Practice never shows the solution of a student's own incident before they have repaired it."""

import json

import pytest

from labkit import cli
from labkit.base.lab.paths import LabPaths
from labkit.lessons.copy.copy_seed import SEED_FILE, seeded
from labkit.lessons.progress.review import ReviewCard, record_result
from labkit.lessons.progress.store import save_state
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.choice import other_variant, unrepaired_variants
from labkit.practice.drills.incident import REPAIRED_VARIANTS, drill_of
from labkit.records.course.course_directory import course_files
from labkit.records.labs.incident_records import IncidentRecord, save_incident
from tests.support.exercises import untouched

KINDS = set(INCIDENTS["volumes"].variants)
OWN = "volumes-mount-point"  # of seed 1


@pytest.fixture(autouse=True)
def notebook(tmp_path, monkeypatch):
    """Return exercise 07 with seed 1, not started, in the working directory's course copy."""
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    name = "exercises/07-volumes/07-volumes.ipynb"
    document = seeded(json.loads(untouched((course_files() / name).parent)), 1)
    path = tmp_path / "copy" / name
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(document))
    (tmp_path / "copy/.labkit-course.json").write_text("{}")
    monkeypatch.chdir(tmp_path / "copy")
    return path


def drawn(*, is_repeatable=True):
    drills = (
        other_variant("volumes", seed, LabPaths.from_environment(), is_repeatable=is_repeatable)
        for seed in range(20)
    )
    return {drill.names[0] for drill in drills}


def test_no_seed_draws_the_own_fault_until_it_is_repaired():
    assert drawn() == KINDS - {OWN}
    for kind in KINDS - {OWN}:
        record_result(ReviewCard(f"drill:{kind}", "volumes"), is_right=True, now=0)
    assert drawn(is_repeatable=False) == KINDS - {OWN}
    save_state(REPAIRED_VARIANTS, {"volumes": OWN})
    assert drawn() == KINDS


def test_the_incident_that_is_built_counts_beside_the_notebooks_seed():
    seed = next(seed for seed in range(9) if drill_of("volumes", seed).names != (OWN,))
    save_incident(
        IncidentRecord("volumes", seed, "07-volumes", "/", [], "", is_built=True),
        LabPaths.from_environment(),
    )
    assert unrepaired_variants("volumes", LabPaths.from_environment()) == {
        OWN,
        *drill_of("volumes", seed).names,
    }


def test_the_copys_seed_counts_before_the_exercise_is_published(notebook):
    notebook.unlink()
    seed_file = notebook.parents[2] / SEED_FILE
    seed_file.parent.mkdir(exist_ok=True)
    seed_file.write_text("2051352219\n")
    assert unrepaired_variants("volumes", LabPaths.from_environment()) == set(
        drill_of("volumes", 2051352219).names
    )


@pytest.mark.parametrize("kind", sorted(KINDS))
def test_a_variant_cannot_be_asked_for_by_name_and_no_refusal_tells_the_own(kind, capsys):
    assert cli.main(["drill", "--kind", kind]) != 0
    assert "drill --like volumes" in capsys.readouterr().err


def test_the_own_fault_is_not_due_for_review(capsys):
    record_result(ReviewCard(f"drill:{OWN}", "volumes"), is_right=False, now=0)
    assert cli.main(["drill", "--review"]) != 0
    assert "no drill is due" in capsys.readouterr().err
