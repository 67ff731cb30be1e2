"""An edited copy of one of labkit's lessons keeps getting its corrections."""

import errno
import json
import os
import shutil
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from labkit.base.errors import CommandError, Conflict, InvalidParameter, SystemFailure
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.course.corrections.lesson_copy import LessonCopy
from labkit.instructor.authoring.course.corrections.upgrade_base import _releases
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.editions import Editions, edition_folder
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document

pytestmark = pytest.mark.long

COURSE = """\
id = "cs"
title = "CS"
[[weeks]]
chapters = ["labkit:07-volumes"]
[prerequisites]
07 = []
"""
BASE = Path(".labkit-base")
CHAPTER, CHECKS = "notebooks/07-volumes.ipynb", "notebooks/07-volumes.checks.py"
EXERCISE = "exercises/07-volumes"
SCRIPT = f"{EXERCISE}/ledger/ledger.sh"
NOTE = {"cell_type": "markdown", "id": "mine", "metadata": {}, "source": "Due on Friday."}


def course(line):
    return main(line.split(), selection=Selection.from_environment()) or 0


def change(path, old, new):
    assert old in Path(path).read_text()
    Path(path).write_text(Path(path).read_text().replace(old, new, 1))


def outdate(name, today, earlier):
    """Make a copy look as if it had been taken from a labkit that had the text `earlier`."""
    for path in filter(Path.exists, (Path(name), BASE / name)):
        change(path, today, earlier)


def add_note(path):
    document = json.loads(Path(path).read_text())
    document["cells"].insert(1, NOTE)
    Path(path).write_text(json.dumps(document))


def texts(path):
    return [source_of(cell) for cell in read_document(Path(path))["cells"]]


def lesson_files():
    paths = [path for top in ("notebooks", "exercises", BASE) for path in Path(top).rglob("*")]
    return {p: p.read_bytes() for p in paths if p.is_file() and "__pycache__" not in p.parts}


@pytest.fixture(autouse=True)
def own_course(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (tmp_path / "cs").mkdir()
    monkeypatch.chdir(tmp_path / "cs")
    Path("course.toml").write_text(COURSE)


def test_a_chapter_with_an_added_cell_gets_corrections_and_needs_no_checks(capsys):
    course("edit chapter 07")
    add_note(CHAPTER)
    outdate(CHAPTER, "# 07", "# Chapter 07")
    outdate(CHECKS, 'hint="', 'hint="Earlier. ')
    course("publish ../out")
    assert "labkit has corrected 07-volumes.ipynb, 07-volumes.checks.py" in capsys.readouterr().out
    assert "Earlier. " in Path("../out/.course", CHECKS).read_text()
    assert not list(Path("../out").rglob(".labkit-base"))
    before = lesson_files()
    assert course("merge --dry-run") == 0
    assert "\n-# Chapter 07" in capsys.readouterr().out
    assert lesson_files() == before

    assert course("merge") == 0
    first, *rest = texts(builtin_course() / CHAPTER)
    assert texts(CHAPTER) == [first, NOTE["source"], *rest]
    [backup] = Path(".labkit/before-merge/notebooks").iterdir()
    assert backup.read_bytes() == before[Path(CHAPTER)]
    assert not Path(CHECKS).exists()
    capsys.readouterr()
    course("publish ../out")
    assert "corrected" not in capsys.readouterr().out
    assert "Earlier. " not in Path("../out/.course", CHECKS).read_text()
    after = lesson_files()
    assert course("merge 07") == 0
    assert lesson_files() == after


def test_the_checks_are_copied_when_a_change_needs_them(capsys):
    course("edit chapter 07")
    document = json.loads(Path(CHAPTER).read_text())
    document["cells"] = [cell for cell in document["cells"] if "07.1" not in source_of(cell)]
    Path(CHAPTER).write_text(json.dumps(document))
    assert course("check") == 1
    assert "labkit course edit checks 07-volumes" in capsys.readouterr().out
    course("edit checks 07")
    assert Path(CHECKS).read_bytes() == (builtin_course() / CHECKS).read_bytes()
    with pytest.raises(Conflict, match="it exists"):
        course("edit checks 07")


def test_an_exercise_gets_corrected_new_and_removed_files():
    course("edit exercise 07")
    outdate(f"{EXERCISE}/checks.py", "\nfrom labkit", "\n# earlier\nfrom labkit")
    with open(f"{EXERCISE}/checks.py", "a") as checks:
        checks.write("# mine\n")
    for root in (Path(), BASE):
        (root / SCRIPT).rename(root / EXERCISE / "ledger/old.sh")
    Path(EXERCISE, "ledger/mine.sh").write_text("true")
    assert course("merge") == 0
    checks = (builtin_course() / EXERCISE / "checks.py").read_text()
    assert Path(EXERCISE, "checks.py").read_text() == f"{checks}# mine\n"
    assert sorted(os.listdir(f"{EXERCISE}/ledger")) == ["ledger.sh", "mine.sh"]
    assert os.stat(SCRIPT).st_mode & 0o100 == (builtin_course() / SCRIPT).stat().st_mode & 0o100


def test_a_conflict_keeps_both_texts_and_blocks_publishing(capsys):
    course("edit checks 07")
    course("edit exercise 07")
    for root, text in ((BASE, "Earlier"), (Path(), "Mine")):
        change(root / CHAPTER, "# 07", f"# {text} 07")
        change(root / EXERCISE / "exercise.toml", "minutes = ", f"minutes = {len(text)}")
    outdate(SCRIPT, "\n", "\n# earlier\n")
    Path(SCRIPT).unlink()
    assert course("merge") == 1
    assert texts(CHAPTER)[0].startswith("<<<<<<< yours\n# Mine 07")
    assert "=======\n# 07" in texts(CHAPTER)[0]
    capsys.readouterr()
    with pytest.raises(CommandError, match="nothing was published"):
        course("publish ../out")
    first, second, third = capsys.readouterr().out.splitlines()
    assert f"conflict: cell 1 of {CHAPTER} has your text below" in first
    assert f"of {EXERCISE}/exercise.toml has your text below" in second
    assert f"Rename {SCRIPT}.labkit-conflict to ledger.sh" in third
    before = lesson_files()
    assert course("merge") == 1
    assert lesson_files() == before
    shutil.copy(builtin_course() / EXERCISE / "exercise.toml", EXERCISE)
    with pytest.raises(Conflict, match="07-volumes has an unresolved conflict"):
        release_exercise(Exercise.load(Path(EXERCISE)), Path("../release"))

    shutil.copy(builtin_course() / CHAPTER, CHAPTER)
    Path(f"{SCRIPT}.labkit-conflict").rename(SCRIPT)
    assert course("check") == 0


def test_a_conflict_in_the_checks_is_named_although_a_page_links_to_the_exercise(capsys):
    course("edit exercise 07")
    Path("course.toml").write_text(f'page = "welcome.md"\n{Path("course.toml").read_text()}')
    Path("welcome.md").write_text(f"Read [the program]({SCRIPT}).")
    for root, points in ((BASE, "points=1"), (Path(), "points=5")):
        change(root / EXERCISE / "checks.py", "points=2", points)
    assert course("merge") == 1
    capsys.readouterr()
    assert course("check") == 1
    problem, summary = capsys.readouterr().out.splitlines()
    assert f"of {EXERCISE}/checks.py has your text below" in problem
    assert summary.endswith("errors: 1")


def test_a_damaged_notebook_does_not_hold_up_another_lesson(capsys):
    course("edit chapter 07")
    course("edit exercise 07")
    outdate(CHAPTER, "# 07", "# Chapter 07")
    outdate(SCRIPT, "\n", "\n# earlier\n")
    Path(CHAPTER).write_text("{")
    assert course("merge") == 1
    assert f"cannot read {CHAPTER}" in capsys.readouterr().out
    assert Path(CHAPTER).read_text() == "{"
    assert "# earlier" not in Path(SCRIPT).read_text()


def test_next_years_course_keeps_the_bases():
    change("course.toml", "[[weeks]]", "[[weeks]]\ndate = 2027-01-11")
    course("edit chapter 07")
    course("new ../next --from .")
    assert Path("../next", BASE, CHECKS).is_file()


@pytest.mark.parametrize(
    "line", ["merge 08", "merge --keep", "merge --keep 07", "merge --keep --dry-run 07"]
)
def test_a_wrong_request_is_refused(line):
    course("edit chapter 07")
    with pytest.raises(InvalidParameter):
        course(line)


class Killed(BaseException):
    pass


@pytest.mark.parametrize(
    ("fault", "is_edited_meanwhile"),
    [(Killed(), True), (OSError(errno.ENOSPC, "No space left on device"), False)],
)
def test_a_merge_that_is_cut_off_loses_nothing(fault, is_edited_meanwhile, monkeypatch):
    course("edit exercise 07")
    outdate(f"{EXERCISE}/exercise.toml", "\n", "\n# earlier\n")
    outdate(SCRIPT, "\n", "\n# earlier\n")
    change(SCRIPT, "# earlier", "# mine")
    shutil.copytree(".", "../start")
    replace, outcomes = os.replace, []
    for failing in count():
        calls = count()

        def fail(source, target, failing=failing, calls=calls):
            if next(calls) == failing:
                raise fault
            replace(source, target)

        shutil.copytree("../start", f"../{failing}")
        with monkeypatch.context() as patch:
            patch.chdir(f"../{failing}")
            patch.setattr(os, "replace", fail)
            with suppress(Killed, SystemFailure):
                course("merge")
            if next(calls) <= failing:
                break
            if is_edited_meanwhile:
                with open(f"{EXERCISE}/exercise.toml", "a") as settings:
                    settings.write("# meanwhile\n")
            patch.setattr(os, "replace", replace)
            assert course("merge") == 1
            outcomes.append(lesson_files())
    assert failing > 8
    settings = (builtin_course() / EXERCISE / "exercise.toml").read_bytes()
    for files in outcomes:
        assert files == outcomes[0]
        assert (
            files[Path(EXERCISE, "exercise.toml")]
            == settings + b"# meanwhile\n" * is_edited_meanwhile
        )
        assert files[Path(SCRIPT)].count(b"<<<<<<< yours\n# mine\n=======\n>>>>>>> labkit") == 1


def copy_as_released(release, name):
    """Copy a lesson as `course edit` of that release did."""
    change("course.toml", "labkit:07-volumes", f"labkit:{Path(name).stem}")
    change("course.toml", "07 = ", f"{Path(name).name[:2]} = ")
    for path, file in _releases()[release].items():
        if path.startswith(name.removesuffix("ipynb")):
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            Path(path).write_bytes(file.content)
    if name.startswith("notebooks/"):
        change("course.toml", "labkit:", "")


def test_an_unrecorded_base_is_found_by_what_is_unedited(capsys):
    chapter = "notebooks/26-shipping.ipynb"
    copy_as_released("0.10.0", chapter)
    add_note(chapter)
    assert course("merge") == 0
    assert "matches only the lesson of labkit 0.10.0, which" in capsys.readouterr().out
    first, *rest = texts(builtin_course() / chapter)
    assert texts(chapter) == [first, NOTE["source"], *rest]
    [original] = Path(".labkit/before-upgrade").iterdir()
    assert "#| task:" not in original.read_text()


@pytest.mark.parametrize("way_on", ["--from 0.10.0", "--keep"])
def test_a_base_that_nothing_proves_is_not_guessed(way_on, capsys):
    """The instructor has rewritten the only line in which two releases differ."""
    chapter = "notebooks/10-health.ipynb"
    old, new = (_releases()[r][chapter].text.splitlines() for r in ("0.10.0", "0.11.0"))
    [line] = set(old) - set(new)
    copy_as_released("0.10.0", chapter)
    change(chapter, line, '"Mine\\n"' + "," * line.endswith(","))
    course("check")
    assert "not recorded, and matches no single release" in capsys.readouterr().out
    before = lesson_files()
    assert course("merge") == 1
    output = capsys.readouterr().out
    assert "\n-Mine\n" in output
    assert "0.10.0, 0.11.0):" in output
    assert lesson_files() == before
    with pytest.raises(InvalidParameter, match="is no release"):
        course("merge --from 0.3.0 10")

    assert course(f"merge {way_on} {chapter}") == (way_on != "--keep")
    assert "Mine" in Path(chapter).read_text()
    copy = LessonCopy(Path.cwd(), chapter, builtin_course())
    assert copy.has_base
    assert not copy.corrected_files()
    assert len(copy.conflicts()) == (way_on != "--keep")


def test_a_lost_base_is_not_taken_for_an_earlier_release(capsys):
    course("edit chapter 07")
    shutil.rmtree(BASE)
    assert course("merge") == 1
    assert "matches no single release" in capsys.readouterr().out
    assert course("merge --keep 07") == 0
    assert course("check") == 0


def test_an_own_lesson_with_the_name_of_labkits_is_no_copy(capsys):
    change("course.toml", "labkit:07-volumes", "labkit:00-why-containers")
    change("course.toml", "07 = []", "")
    course("add exercise 07-volumes")
    course("merge")
    assert not BASE.exists()


@pytest.mark.release
def test_students_who_have_begun_keep_tasks_that_labkit_has_replaced(capsys):
    name = next(
        path.name
        for path in sorted((builtin_course() / "exercises").glob("[0-9]*"))
        if "0.9" in Editions(path).earlier
    )
    copy_as_released("0.9.0", f"exercises/{name}")
    with open(f"exercises/{name}/checks.py", "a") as checks:
        checks.write("# mine\n")
    course("publish ../out")
    course("merge")
    assert "yours is kept as edition 0.9" in capsys.readouterr().out
    editions = Editions(Path("exercises", name).absolute())
    assert (editions.folder("0.9") / "checks.py").read_text().endswith("# mine\n")
    shutil.copy(f"../out/exercises/{name}/{name}.ipynb", "../begun.ipynb")
    course("publish ../out")
    published = Path("../out/.course/exercises", name).resolve()
    assert edition_folder(published, Path("../begun.ipynb")).parent.name == "0.9"
