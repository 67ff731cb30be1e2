"""What a student's copy has of its own: a seed that it draws once, and AGENTS.md."""

import json
import shutil
from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.grading.submissions.given_cells import notebook_seed, restore_given_cells
from labkit.instructor.authoring.course.cli import main
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.copy_seed import SEED_FILE, stored_seed
from labkit.lessons.copy.learner_copy import copy_course, given_cells
from labkit.records.course.course_copy import MARK
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.seed_cell import DRAWN_SEEDS, with_seed

pytestmark = pytest.mark.long

FIRST, SECOND = "exercises/30-a/30-a.ipynb", "exercises/31-b/31-b.ipynb"
KEY = "personal_seeds = true"


def course(line):
    assert not main(line.split(), selection=Selection.from_environment())


def change(path, old, new):
    text = Path(path).read_text()
    assert old in text
    Path(path).write_text(text.replace(old, new))


def seeds(copy):
    return [notebook_seed(read_notebook(Path(copy, name))) for name in (FIRST, SECOND)]


def work(path):
    document = json.loads(Path(path).read_text())
    document["cells"][-1]["execution_count"] = 1
    Path(path).write_text(json.dumps(document))


def publish_and_take(*students):
    course("publish ../out")
    for student in students:
        course(f"copy ../{student} --from ../out --trust")


@pytest.fixture(autouse=True)
def new_course(tmp_path, monkeypatch):
    """Work in a new course that has only two exercises."""
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    course(f"new {tmp_path}/cs")
    monkeypatch.chdir(tmp_path / "cs")
    head = Path("course.toml").read_text().partition("[[weeks]]")[0]
    Path("course.toml").write_text(f"{head}[[weeks]]\n")
    course("add exercise 30-a")
    course("add exercise 31-b")
    Path("course.toml").write_text(f'{head}[[weeks]]\nexercises = ["30-a", "31-b"]\n')


def test_each_copy_draws_a_seed_and_the_published_course_has_none():
    publish_and_take("ada", "bo")
    ada, bo = stored_seed(Path("../ada")), stored_seed(Path("../bo"))
    assert ada != bo
    assert ada in DRAWN_SEEDS
    assert (seeds("../ada"), seeds("../bo"), seeds("../out")) == ([ada] * 2, [bo] * 2, [0, 0])
    assert not Path("../out", SEED_FILE).exists()
    handed_in = read_notebook(Path("../ada", FIRST))
    editions = Exercise.load(Path(FIRST).parent).editions(handed_in)
    assert restore_given_cells(handed_in, editions) == (handed_in, [])


def test_the_seed_survives_a_correction_a_fresh_start_a_restore_and_a_move():
    publish_and_take("ada")
    before = seeds("../ada")
    work(f"../ada/{FIRST}")
    change("exercises/30-a/solution.ipynb", "Level 2", "Level two")
    Path("../ada", SECOND).unlink()
    Path("../ada").rename("../laptop")
    publish_and_take("laptop")
    assert seeds("../laptop") == before
    assert "Level two" in Path("../laptop", FIRST).read_text()
    assert not list(Path("../laptop").rglob("*.new.ipynb"))
    assert f"seed = {before[0]}  # Change" in str(given_cells(Path("../laptop").resolve(), FIRST))


@pytest.mark.parametrize("content", [None, b"", b"<<<<<<< HEAD\n", b"\xff\xfe7"])
def test_a_lost_seed_is_recovered_from_the_exercises(content):
    publish_and_take("ada")
    before, file = seeds("../ada"), Path("../ada", SEED_FILE)
    file.unlink()
    if content is not None:
        file.write_bytes(content)
    assert copy_course(Path("../ada")).updated == []
    assert stored_seed(Path("../ada")) == before[0]


def test_a_seed_that_the_student_was_told_to_set_stays():
    publish_and_take("ada")
    drawn = stored_seed(Path("../ada"))
    change(f"../ada/{FIRST}", str(drawn), "4711")
    change("exercises/30-a/solution.ipynb", "Level 2", "Level two")
    publish_and_take("ada")
    assert seeds("../ada") == [4711, drawn]
    assert not list(Path("../ada").rglob("*.new.ipynb"))


def test_a_course_that_asks_for_seeds_later_changes_no_exercise_that_was_begun():
    change("course.toml", KEY, "")
    publish_and_take("ada")
    assert seeds("../ada") == [0, 0]
    work(f"../ada/{FIRST}")
    Path("course.toml").write_text(f"{KEY}\n{Path('course.toml').read_text()}")
    for _ in range(2):
        publish_and_take("ada")
        assert seeds("../ada") == [0, stored_seed(Path("../ada"))]
    assert not list(Path("../ada").rglob("*.new.ipynb"))
    assert "seed = 0" in str(given_cells(Path("../ada").resolve(), FIRST))


def test_an_unpacked_course_draws_its_seed_at_the_first_update():
    publish_and_take()
    shutil.copytree("../out", "../ada")
    course("copy ../ada --trust")
    assert seeds("../ada") == [stored_seed(Path("../ada"))] * 2


def test_only_a_new_copy_of_labkits_own_course_draws_a_seed(tmp_path):
    def seeds_in(folder):
        return {notebook_seed(read_notebook(path)) for path in folder.glob("exercises/*/*.ipynb")}

    new = copy_course(tmp_path / "new").folder
    assert seeds_in(new) == {stored_seed(new)}
    old = copy_course(tmp_path / "old", has_learner=False).folder
    assert copy_course(old).updated == []
    (old / MARK).unlink()
    assert copy_course(old).kept == {}
    assert (seeds_in(old), stored_seed(old)) == ({0}, None)


def test_setting_a_seed_keeps_the_rest_of_its_line():
    assert with_seed("a = 1\nseed: int = 0  # why\n", 7) == "a = 1\nseed: int = 7  # why\n"


def test_an_instructor_edits_and_withdraws_agents_md_and_a_students_own_stays():
    assert not Path("AGENTS.md").exists()
    publish_and_take("ada", "bo")
    assert "coach" in Path("../ada/AGENTS.md").read_text()
    Path("../bo/AGENTS.md").write_text("mine")
    Path("for-assistants.md").write_text("Our rules.\n")
    publish_and_take("ada", "bo")
    assert Path("../ada/AGENTS.md").read_text() == "Our rules.\n"
    change("course.toml", "agents_file", "# agents_file")
    publish_and_take("ada", "bo")
    assert [path.parent.name for path in Path("..").glob("*/AGENTS.md")] == ["bo"]
    assert Path("../bo/AGENTS.md").read_text() == "mine"


def test_an_agents_md_that_was_there_first_stays(tmp_path):
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy/AGENTS.md").write_text("mine")
    assert copy_course(tmp_path / "copy").skipped == ["AGENTS.md"]
    assert (tmp_path / "copy/AGENTS.md").read_text() == "mine"
