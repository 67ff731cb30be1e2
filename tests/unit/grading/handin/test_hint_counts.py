"""Hints are counted for each copy of a course."""

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.grading.handin.hint_counts import count_hint, hint_counts
from labkit.records.labs.labs import lab_of

NAME = "07-volumes"


@pytest.fixture
def copies(tmp_path, lab_paths, monkeypatch):
    """Return the exercise's directories in two copies on one account."""
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))
    directories = [tmp_path / copy / "exercises" / NAME for copy in ("first", "second")]
    for directory in directories:
        directory.mkdir(parents=True)
        (directory.parents[1] / ".labkit-course.json").write_text("{}")
    return directories


def test_each_copy_has_its_own_counts_also_after_a_rename(copies, tmp_path):
    first, second = copies
    count_hint(NAME, "total", 2, first, paths=LabPaths.from_environment())
    count_hint(NAME, "total", 1, first, paths=LabPaths.from_environment())
    count_hint(NAME, "image", 1, second, paths=LabPaths.from_environment())
    assert hint_counts(LabPaths.from_environment(), NAME, first) == {"total": 2}
    assert hint_counts(LabPaths.from_environment(), NAME, tmp_path) == {}
    assert hint_counts(
        LabPaths.from_environment(), NAME, second.parents[1].rename(tmp_path / "renamed")
    ) == {"image": 1}


@pytest.mark.parametrize("has_labs", [False, True])
def test_the_counts_of_0_8_0_go_to_the_copy_that_began_first(copies, lab_paths, has_labs):
    first, second = copies
    (lab_paths.home / "hint-counts").mkdir(parents=True)
    (lab_paths.home / "hint-counts" / f"{NAME}.json").write_text('{"total": 2}')
    if has_labs:
        for directory in copies:
            lab_of("exercise:07", directory, LabPaths.from_environment())
        count_hint(NAME, "moved", 1, second, paths=LabPaths.from_environment())
    assert hint_counts(LabPaths.from_environment(), NAME, first) == {"total": 2}
    count_hint(NAME, "image", 1, first, paths=LabPaths.from_environment())
    assert hint_counts(LabPaths.from_environment(), NAME, first) == {"total": 2, "image": 1}
    assert hint_counts(LabPaths.from_environment(), NAME, second) == (
        {"moved": 1} if has_labs else {}
    )
