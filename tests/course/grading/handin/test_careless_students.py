"""However a student has worked, the first Hand in and `labkit grade` give Check's mark."""

import pytest

from tests.course.conftest import ROOT, need_images, temporary_lab
from tests.support.learners.cohort import EXERCISES, run_class
from tests.support.seed import SEED

SAMPLE = ("03-confinement", 23)
"""A student who never waits, and has a failed try, a pasted ID, reruns and restarts."""
IN_A_RELEASE = ("02", "07", "12")
"""With seed 1, the last two restart the kernel after an edit, and with a Docker context."""
OTHERS = [
    pytest.param(
        name,
        SEED,
        marks=pytest.mark.release if name[:2] in IN_A_RELEASE else pytest.mark.slow,
        id=name,
    )
    for name in EXERCISES
]


@pytest.mark.namespaces
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    ("name", "seed"),
    [pytest.param(*SAMPLE, marks=[pytest.mark.root, pytest.mark.release], id="sample"), *OTHERS],
)
def test_a_careless_student_keeps_the_mark_of_check(name, seed, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_LESSON_LABS", "on")
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    with temporary_lab() as paths:
        need_images(paths, ROOT / "exercises" / name)
    [marks] = run_class(name, [seed], tmp_path)
    print((tmp_path / f"{marks.name}.log").read_text())
    assert marks.is_fair, marks.describe(tmp_path)
    assert marks.check > 0, "this student shows nothing"
