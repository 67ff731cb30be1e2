"""`labkit exercise new` and `release`: students get everything they need, and nothing else."""

from __future__ import annotations

import io
import json
import zipfile
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.client.selection import Selection
from labkit.grading.runner import Grader
from labkit.grading.submissions.discovery import find_submissions
from labkit.instructor.authoring.exercise.cli import main
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.gradebook.lms.roster import read_roster
from labkit.instructor.gradebook.seeds import with_seed_doubts
from labkit.lessons.checks.checks import hidden_points, load_checks
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.hidden_checks import without_checks
from labkit.records.course.course_location import exercise_files
from tests.support.exercises import solution_text
from tests.unit.instructor.authoring.test_own_course import change
from tests.unit.instructor.gradebook.test_grade_sheets import CANVAS, MOODLE
from tests.unit.instructor.gradebook.test_gradebook import rows

pytestmark = pytest.mark.long


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    main(["new", "21-ticket"], Selection.from_environment())
    return Path("21-ticket")


def test_a_release_has_no_solution_hidden_check_or_output(folder):
    set_cell(folder, "parameters", outputs=[{"output_type": "stream", "text": "LEAK"}])
    change(folder / "exercise.toml", "files = []", 'files = ["*"]')
    (folder / "data.txt").write_text("given")
    for name in (".env", ".gitignore", ".checks.py.swp"):
        (folder / name).write_text("given")
    main(["release", str(folder)], Selection.from_environment())
    files, original = (
        {path.name: path.read_text() for path in directory.iterdir() if path.name != ".handout"}
        for directory in (Path("release/21-ticket"), Path("release/21-ticket/.handout/21-ticket"))
    )
    assert sorted(files) == [".env", "21-ticket.ipynb", "checks.py", "data.txt", "exercise.toml"]
    assert original == files
    assert hidden_points(Path("release/21-ticket")) == 1
    for secret in ("LEAK", "uses_busybox", "hidden", "sleep 600"):
        assert secret not in "".join(files.values())
    for command in ("new", "release"):
        with pytest.raises(Conflict):
            main([command, str(folder)], Selection.from_environment())


def test_definitions_that_only_hidden_checks_use_are_removed():
    source = b'''"""SECRET"""
import os
SHARED = 1
ANSWERS = {"a": "SECRET"}
ANSWERS["b"] = "SECRET"
ANSWERS.update(c="SECRET")
def helper(): return ANSWERS, SHARED
def visible(world): return SHARED  # SECRET
def covert(world): return helper(), visible(world)
'''
    released = without_checks(source, ["covert"], ["visible"])
    assert released == "import os\nSHARED = 1\ndef visible(world): return SHARED\n"


def test_the_rest_of_a_checks_file_keeps_its_spelling():
    visible = """@check(\n    title="é # 1",\n)\ndef visible(w):\n    return f"{w['a']}"\n"""
    source = f'\ufeffA = "é"; KEY = 2; B = 3\n@check()\ndef covert(): KEY\n{visible}'
    released = without_checks(source.replace("\n", "\r\n").encode(), ["covert"], ["visible"])
    assert released == f'A = "é"\nB = 3\n{visible}'


def test_every_exercise_of_the_course_can_be_released(tmp_path):
    for folder in exercise_files():
        exercise = Exercise.load(folder)
        released = load_checks(release_exercise(exercise, tmp_path))
        assert [c.title for c in released] == [c.title for c in exercise.checks if not c.hidden]


def test_each_student_or_group_is_graded_with_the_released_seed(folder):
    Path("class.csv").write_text("name;group\nAda;\n=Bo;\nCy;Team 1\nDi;Team 1\n")
    main(["release", "--roster", "class.csv", str(folder)], Selection.from_environment())
    seeds = {
        row["directory"]: int(row["seed"]) for row in rows(Path("release/21-ticket/seeds.csv"))
    }
    assert len(set(seeds.values())) == 3
    exercise = Exercise.load(folder)
    grader = Grader(exercise, None, exercise.limits, seeds_differ=True)
    submissions = find_submissions(Path("release/21-ticket"), exercise)
    assert {s.student: grader.seed_for(s.notebook) for s in submissions} == seeds
    assert [grader.grade(s).review for s in submissions] == [[]] * 3


def set_cell(folder, cell_id, **fields):
    document = json.loads((folder / "solution.ipynb").read_text())
    next(cell for cell in document["cells"] if cell["id"] == cell_id).update(fields)
    (folder / "solution.ipynb").write_text(json.dumps(document))


def test_a_handout_that_is_the_solution_is_not_released(folder):
    (folder / "21-ticket.ipynb").write_text(solution_text(folder))
    with pytest.raises(InvalidParameter, match="all the code of solution"):
        main(["release", str(folder)], Selection.from_environment())


@pytest.mark.parametrize("left", ['answer("pid", 1)', '# answer("pid", 1)'])
def test_a_handout_that_holds_one_answer_is_not_released(folder, left):
    set_cell(folder, "level-2", source=f'answer("pid", 1)\n#| starter: {left}')
    with pytest.raises(InvalidParameter, match="holds the answer to 'level-2'"):
        main(["release", str(folder)], Selection.from_environment())


def test_code_without_a_role_is_released_only_as_an_example(folder):
    set_cell(folder, "level-2", source="print(1)", metadata={})
    with pytest.raises(InvalidParameter, match=r"cell 7 of solution.ipynb \(`print\(1\)`\) may be"):
        main(["release", str(folder)], Selection.from_environment())
    set_cell(folder, "level-2", source="#| example\nprint(1)")
    main(["release", str(folder)], Selection.from_environment())
    assert Exercise.load(Path("release/21-ticket")).notebook.cells[6].source == "print(1)"


@pytest.mark.parametrize(
    "line",
    [
        'images = "busybox"',
        "images = [1]",
        'lab = "false"',
        'minutes = "ten"',
        "minutes = inf",
        "title = 7",
        "limits = 5",
        'editable = "Dockerfile"',
        "limits.cell_s = true",
        "limits.pids = 0",
        'limits.memory = "lots"',
    ],
)
def test_a_setting_of_the_wrong_type_is_refused_by_its_name(folder, line):
    (folder / "exercise.toml").write_text(line)
    key = line.split()[0].removeprefix("limits.")
    with pytest.raises(InvalidParameter, match=rf"exercise\.toml: (the limit )?{key} cannot be"):
        Exercise.load(folder)


def test_only_editable_files_are_taken_from_the_student_and_other_edits_are_named(folder):
    (folder / "exercise.toml").write_text(
        'files = ["*"]\neditable = ["Dockerfile", "app/", "*.py"]'
    )
    (folder / "app").mkdir()
    for name in ("Dockerfile", "app/page", "data.txt", "windows.txt"):
        (folder / name).write_text("given\n")
    handout = release_exercise(Exercise.load(folder), Path("class/ada"))
    for name in ("Dockerfile", "app/page", "data.txt", "checks.py"):
        (handout / name).write_text("edited\n")
    (handout / "windows.txt").write_bytes(b"given\r\n")
    (submission,) = find_submissions(Path("class"), Exercise.load(folder))
    assert sorted(file.path for file in submission.attachments) == ["Dockerfile", "app/page"]
    assert submission.discarded == ("data.txt",)


def test_moodle_handouts_are_per_student_and_a_swapped_seed_is_flagged(folder):
    Path("sheet.csv").write_text(MOODLE.format("", "", ""))
    main(["release", "--roster", "sheet.csv", str(folder)], Selection.from_environment())
    with zipfile.ZipFile("release/21-ticket/moodle-handouts.zip") as archive:
        copies = {name: archive.read(name) for name in archive.namelist()}
    ada, namesake, gil = copies
    assert gil == "Gil Hart_3_assignsubmission_file/21-ticket.zip"
    for name, source in ((ada, ada), (gil, namesake)):
        zipfile.ZipFile(io.BytesIO(copies[source])).extractall(Path("class", name).parent)
    exercise = Exercise.load(folder)
    submissions = find_submissions(Path("class"), exercise)
    right, swapped = with_seed_doubts(submissions, exercise, read_roster(Path("sheet.csv")))
    assert right.doubts == ()
    assert "was released to Ada Quill_2" in swapped.doubts[0]


def test_canvas_takes_the_seeds_as_a_column_of_its_gradebook(folder):
    Path("sheet.csv").write_text(CANVAS.format(""))
    main(["release", "--roster", "sheet.csv", str(folder)], Selection.from_environment())
    seeds = {row["student"]: row["seed"] for row in rows(Path("release/21-ticket/seeds.csv"))}
    first = rows(Path("release/21-ticket/canvas-seeds.csv"))[0]
    assert (first["ID"], first["21-ticket seed"]) == ("1", seeds["quillada_1"])


def test_no_file_of_a_student_is_copied_over_a_given_link(folder, tmp_path):
    (folder / "exercise.toml").write_text('editable = ["*"]')
    (folder / "app").mkdir()
    (folder / "app/data").symlink_to(tmp_path)
    (folder / "page").symlink_to(folder.resolve() / "exercise.toml")
    exercise = Exercise.load(folder)
    assert [exercise.provides(p) for p in ("app/data/new", "page", "app/new")] == [
        True,
        True,
        False,
    ]


PRIVATE = ["key.txt", "Loesung.md", ".env", "marks.csv", "img/answer.png", "app/main.py"]


def put(folder, names):
    for name in names:
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(name)


def released_files():
    root = Path("release/21-ticket")
    names = {path.relative_to(root).as_posix() for path in root.rglob("*") if path.is_file()}
    own = {"21-ticket.ipynb", "checks.py", "exercise.toml"}
    return {name for name in names - own if not name.startswith(".handout/")}


def test_students_get_only_what_is_listed_or_linked_to(folder, capsys):
    put(folder, [*PRIVATE, "img/plan.png", "data.txt", "../outside.txt"])
    change(folder / "exercise.toml", "files = []", 'files = ["data.txt"]')
    links = "![](img/plan.png) [a](.env) [b](../outside.txt) [c](checks.py) [d](solution.ipynb)"
    text = f"{links} [e](app) key.txt <!-- [f](marks.csv) -->"
    set_cell(folder, "level-1-text", source=text)
    answer = {"source": "[g](Loesung.md)", "metadata": {"tags": ["points-1"]}}
    set_cell(folder, "level-2-text", **answer)
    main(["release", str(folder)], Selection.from_environment())
    assert released_files() == {"data.txt", "img/plan.png"}
    assert "does not list it: .env, Loesung.md, app" in capsys.readouterr().out
    assert Exercise.load(folder).is_edited("img/plan.png", b"mine")


def test_an_earlier_exercise_without_a_list_is_graded_as_before_but_asks_before_a_release(folder):
    change(folder / "exercise.toml", "files = []", "")
    put(folder, PRIVATE)
    set_cell(folder, "level-1-text", source="Build the directory `app`.")
    assert len(Exercise.load(folder).given_files) == len(PRIVATE)
    with pytest.raises(InvalidParameter, match=r"whether students get \.env") as caught:
        main(["release", str(folder)], Selection.from_environment())
    assert not Path("release").exists()
    line = caught.value.hint.rpartition(": ")[2]
    change(folder / "exercise.toml", "minutes", f"{line}\nminutes")
    main(["release", str(folder)], Selection.from_environment())
    assert released_files() == {"app/main.py"}


def test_a_script_stays_executable(folder):
    put(folder, ["run.sh"])
    (folder / "run.sh").chmod(0o755)
    set_cell(folder, "level-1-text", source="Run [this](run.sh).")
    main(["release", str(folder)], Selection.from_environment())
    assert Path("release/21-ticket/run.sh").stat().st_mode & 0o100
