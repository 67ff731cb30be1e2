"""An incident that is repaired in the editor earns its points from Hand in, without a warning."""

import itertools
from contextlib import closing

import pytest

from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.copy.copy_seed import SEED_FILE
from labkit.lessons.copy.learner_copy import copy_course
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.incident import drill_of
from tests.course.conftest import ROOT, need_images
from tests.course.grading.handin.test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures
from tests.support.learners.terminal_student import TerminalStudent
from tests.support.seed import COPY_SEED, with_copy_seed

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]


def seed_with(kinds):
    names = [name for name, incident in INCIDENTS.items() if set(incident.variants) & set(kinds)]
    for seed in itertools.count(COPY_SEED):
        drills = [drill_of(name, seed) for name in names]
        if {drill.names[0] for drill in drills} == set(kinds):
            return seed, drills
    raise AssertionError


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("name", "deployed_in", "points"),
    [
        ("09-compose", {"settings-unset-variable": "cell", "routine-mount-point": "terminal"}, 5),
        ("23-packaging", {"overlay-replaced-settings": "terminal"}, 3),
        ("25-containerizing", {"bookings-ignored-migration": "terminal"}, 3),
    ],
)
def test_an_edit_is_handed_in(name, deployed_in, points, own_lab, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    need_images(own_lab, ROOT / "exercises" / name)
    seed, drills = seed_with(deployed_in)
    (with_copy_seed(tmp_path / "course") / SEED_FILE).write_text(f"{seed}\n")
    path = copy_course(tmp_path / "course").folder / "exercises" / name / f"{name}.ipynb"
    with closing(TerminalStudent(path, is_real=False)) as student:
        for cell in [cell for cell in student.notebook.cells if cell.cell_type == "code"][:2]:
            student.run(cell.id)
        for drill in drills:
            cell_id = f"incident-{drill.suffix}".rstrip("-")
            print(student.run(cell_id).text)
            directory = path.parent / drill.values["directory"]
            for file, text in drill.given_files(broken=False).items():
                if (directory / file).read_text() != text:
                    (directory / file).write_text(text)
            command = drill.fill(drill.scene.redeploy)
            if deployed_in[drill.names[0]] == "cell":
                student.run(f"{cell_id}-repair", f"%{command}")
            else:
                student.type(command)
        [check] = [cell for cell in student.notebook.cells if cell.source == "%check"]
        shown = student.run(check.id)
        print(shown.text)
        [report] = [o["data"][MIME_TYPE] for o in shown.outputs if MIME_TYPE in o.get("data", {})]
        assert report["score"] == points
    receipt = student.hand_in()
    print(receipt)
    assert (receipt["score"], receipt["omissions"]) == (points, [])
