"""Lessons that an earlier release copied and published get today's corrections, and keep edits."""

from contextlib import chdir
from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.course.corrections.upgrade_base import _releases
from labkit.lessons.progress.store import parts_done
from labkit.records.course.answers_directory import answers_of_copy
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from tests.course.test_updated_copies import run_release
from tests.support.releases import RELEASES, extract

pytestmark = [pytest.mark.release, pytest.mark.clean_home]

CHAPTERS = ("notebooks/16-deployments.ipynb", "notebooks/26-shipping.ipynb")
EXERCISE = "exercises/16-deployments"
PARAGRAPH, NOTE, COMMENT = "\n\nAsk in the forum.", "Due on Friday.", "# Relaxed in 2027.\n"
# It runs on the release's own code.
EDIT_AND_PUBLISH = f"""
import contextlib, importlib, json, os, pathlib, sys
sys.path[0] = os.getcwd()
from labkit.cli import main

def course(line):
    with contextlib.redirect_stdout(sys.stderr):
        assert not main(["course", *line.split()])

def edit(path, change):
    document = json.loads(pathlib.Path(path).read_text())
    change(document["cells"])
    pathlib.Path(path).write_text(json.dumps(document, indent=1))

def add_paragraph(cells):
    cells[0]["source"] = "".join(cells[0]["source"]) + {PARAGRAPH!r}

root = pathlib.Path(sys.argv[1])
root.mkdir()
os.chdir(root)
pathlib.Path("course.toml").write_text('''id = "cs"
title = "CS"
[[weeks]]
chapters = ["labkit:16-deployments", "labkit:26-shipping"]
exercises = ["labkit:16-deployments"]
[prerequisites]
16 = []
26 = []
''')
for lesson in ("chapter 16", "chapter 26", "exercise 16"):
    course(f"edit {{lesson}}")
note = {{"cell_type": "markdown", "id": "mine", "metadata": {{}}, "source": {NOTE!r}}}
edit({CHAPTERS[0]!r}, add_paragraph)
edit({CHAPTERS[1]!r}, lambda cells: cells.insert(1, note))
for name in ("16-deployments.ipynb", "solution.ipynb"):
    edit(f"{EXERCISE}/{{name}}", add_paragraph)
with open("{EXERCISE}/checks.py", "a") as checks:
    checks.write({COMMENT!r})
course("publish ../published")
course("copy ../ada --from ../published --trust")

def answer(cells):
    cell = next(cell for cell in cells if "# Task" in "".join(cell["source"]))
    cell["source"] = "".join(cell["source"]) + "\\n!echo my answer"

edit("../ada/{CHAPTERS[0]}", answer)
os.chdir("../ada")
moved = pathlib.Path(sys.path[0], "labkit/lessons").is_dir()
store = importlib.import_module("labkit" + ".lessons" * moved + ".progress.store")
cells = json.loads(pathlib.Path({CHAPTERS[0]!r}).read_text())["cells"]
part = next(cell["id"] for cell in cells if "labkit.learn(" in "".join(cell["source"]))
store.record_part("16", part)
print(json.dumps(part))
"""


def course(line):
    return main(line.split(), selection=Selection.from_environment()) or 0


def texts(path):
    return [source_of(cell) for cell in read_document(Path(path))["cells"]]


@pytest.mark.parametrize("release", ["0.10.0", "0.11.0"])
def test_corrections_arrive_and_edits_and_progress_stay(release, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    part = run_release(RELEASES[release], EDIT_AND_PUBLISH, tmp_path)
    monkeypatch.chdir(tmp_path / "course")
    assert course("check") == 0
    output = capsys.readouterr().out
    assert output.count("its starting point was not recorded. What you left unedited") == 3
    assert output.count(release) >= 3
    assert course("merge") == 0

    for name in (CHAPTERS[0], f"{EXERCISE}/solution.ipynb"):
        first, *rest = texts(builtin_course() / name)
        assert texts(name) == [first + PARAGRAPH, *rest]
    first, *rest = texts(builtin_course() / CHAPTERS[1])
    assert texts(CHAPTERS[1]) == [first, NOTE, *rest]
    for checks in (*Path().glob("notebooks/*.checks.py"), Path(EXERCISE, "checks.py")):
        comment = COMMENT if checks.name == "checks.py" else ""
        assert checks.read_text() == (builtin_course() / checks).read_text() + comment

    capsys.readouterr()
    course("publish ../published")
    assert "warning: notebooks" not in capsys.readouterr().out
    assert course("copy ../ada") == 0
    with chdir("../ada"), answers_of_copy(Path.cwd()):
        assert parts_done("16") == {part}
        assert sum(text.endswith("!echo my answer") for text in texts(CHAPTERS[0])) == 1
        assert NOTE in texts(CHAPTERS[1])
        assert texts(CHAPTERS[1]) == texts(f"../published/{CHAPTERS[1]}")
        assert not [*Path().rglob("*.new.ipynb"), *Path().rglob("*.earlier.ipynb")]


@pytest.mark.parametrize("release", [f"0.{minor}.0" for minor in range(4, 12)])
def test_the_archive_has_the_lessons_as_they_were_released(release, tmp_path):
    extract(RELEASES[release], tmp_path, "notebooks", "exercises")
    patterns = ("notebooks/[0-9][0-9]-*", "notebooks/diagrams/*", "exercises/[0-9b]*/**/*")
    paths = [path for pattern in patterns for path in tmp_path.glob(pattern) if path.is_file()]
    released = {path.relative_to(tmp_path).as_posix(): path.read_bytes() for path in paths}
    assert {name: file.content for name, file in _releases()[release].items()} == released
