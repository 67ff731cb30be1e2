"""An instructor writes, checks and publishes a course, and students take it."""

import json
import os
import shutil
import subprocess
from contextlib import chdir
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, InvalidParameter, LabkitError
from labkit.client.selection import Selection
from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.instructor.authoring.course.check import check_course
from labkit.instructor.authoring.course.cli import main
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.progress.store import parts_done, record_part
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.links import links_in, supporting_files
from labkit.records.course.notebook_file import read_notebook

pytestmark = pytest.mark.long

COURSE = """\
id = "cs"
title = "Café"
page = "welcome.md"
[[weeks]]
date = 2020-01-06
chapters = ["30-first", "labkit:00-why-containers"]
[[weeks]]
date = 2999-01-07
chapters = ["31-walrus"]
[routes.quick]
chapters = ["30", "31"]
[routes.full]
[prerequisites]
31 = ["30"]
"""
CHAPTER, CHECKS = "notebooks/30-first.ipynb", "notebooks/30-first.checks.py"
EXERCISE = Path("exercises/30-first")


def course(line):
    return main(line.split(), selection=Selection.from_environment())


def change(path, old, new):
    assert old in Path(path).read_text()
    Path(path).write_text(Path(path).read_text().replace(old, new))


def everything(folder):
    return "".join(f"{p}{p.read_bytes()}" for p in Path(folder).rglob("*") if p.is_file())


@pytest.fixture(autouse=True)
def own_course(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    course(f"new {tmp_path}/cs")
    monkeypatch.chdir(tmp_path / "cs")
    for entry in ("chapter 30-first", "chapter 31-walrus", "exercise 30-first"):
        course(f"add {entry}")
    assert list(load_course(Path()).chapters)[-2:] == ["30", "31"]
    Path("course.toml").write_text(COURSE)


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("title", "Title", "course.toml: Title: unknown key"),
        ("2020-01-06", '"6 Jan"', "weeks[1].date: must be a date"),
        ("2020-01-06", "2020-01-06T09:00:00Z", "weeks[1].date: cannot have an offset"),
        ("page =", 'timezone = "Berlin"\npage =', "there is no time zone 'Berlin'"),
        ("labkit:00", "00", "weeks[1].chapters: there is no chapter '00-why-containers'"),
        ("31-walrus", "30-first", "weeks[2].chapters: '30-first' is listed twice"),
        ('"30", "31"', '"30", "32"', "routes.quick.chapters: the course has no chapter '32'"),
        ("welcome.md", "../a.md", "page: ../a.md must be a path within"),
        ("welcome.md", "exercises/30-first/checks.py", "cannot be handed out"),
        ('31 = ["30"]', "share_progress = true", "prerequisites.share_progress: unknown key"),
        ('"cs"', '"../cs"', "id: must be a short name"),
        ('"Café"', "“Café”", "line 2"),
    ],
)
def test_a_mistake_in_the_course_file_is_named(old, new, message):
    change("course.toml", old, new)
    with pytest.raises(InvalidParameter) as caught:
        course("check")
    assert message in caught.value.message


@pytest.mark.parametrize(
    ("file", "old", "new", "message"),
    [
        ("welcome.md", "Welcome", "[a](exercises/30-first/solution.ipynb)", "dead link"),
        ("course.toml", '"30", "31"', '"31"', "31 requires 30, which the route quick"),
        (CHAPTER, "blue busybox", "blue redis", "undeclared image redis"),
        (CHAPTER, "pulls: busybox", "pulls: busybox caddy", "caddy:latest is not locked"),
        (CHAPTER, "[x] ", "", "no right choice"),
        (CHECKS, "world.output.strip()", "'the end' if world else 'first'", "with {#the-end}"),
        (CHECKS, "world.output.strip()", "{1: 'last', 2: 'end'}.get(1)", "returns 'end'"),
        (CHAPTER, "{#last}", "{#the last}", "students would read the name"),
        (CHAPTER, "{#last}", "{#first}", "two choices have the name"),
        (CHAPTER, "minutes:", "minuets:", "cell 2: cannot read the mark"),
        (CHAPTER, "name: twice", "gap: -e", "2 times, not once"),
        (CHAPTER, '30.1\\"', '30.2\\"', 'must be labkit.part("30.1")'),
        ("course.toml", "2999", "2019", "Week 2 (2019-01-07) would be released before Week 1"),
        ("course.toml", "01-06", "01-06\nexercises = []", "do not get your exercises/30-first"),
        (CHAPTER, '"explanation"', '"Explaination"', "write `explanation`"),
        (CHAPTER, '"explanation"', '"Instructors-only"', "write `instructor`"),
        (EXERCISE / "solution.ipynb", "## Level 2", "=== END MARK SCHEME ===", "cannot tell"),
        ("course.toml", "01-06", "01-06\ndue = 2020-01-05", "before it is released"),
        (CHAPTER, "#| name: twice", "%lab leave 31\\n#| name: twice", "must be `%lab leave 30`"),
        (EXERCISE / "checks.py", "level-2", "level-3", "names the cell 'level-3'"),
        (EXERCISE / "solution.ipynb", '%check"', '#| gap: %check\\n%check"', "cannot have a gap"),
        (CHECKS, "@task", "# ", "Task 30.1 has no check"),
        (CHECKS, "@chapter", "# ", "no @step.outcome"),
    ],
)
def test_the_check_finds(file, old, new, message):
    change(file, old, new)
    [problem] = check_course(load_course(Path.cwd()))
    assert message in problem.text


def test_a_written_answer_is_not_published(capsys):
    cell = {"cell_type": "markdown", "id": "why", "metadata": {"tags": ["points-2"]}}
    for path in EXERCISE.glob("*.ipynb"):
        document = json.loads(path.read_text())
        document["cells"].append({**cell, "source": "walrus\n#| starter: walrus"})
        path.write_text(json.dumps(document))
    with pytest.raises(LabkitError, match="nothing was published"):
        course("publish ../out")
    assert "written question 1 has no model answer" in capsys.readouterr().out
    change(EXERCISE / "solution.ipynb", "\\n#| starter: walrus", "")
    course("publish ../out")
    assert "walrus" not in everything("../out")


@pytest.mark.long
def test_a_published_cell_is_kept_or_retired():
    course("publish ../out")
    cell_id = json.loads(Path(CHAPTER).read_text())["cells"][-1]["id"]
    change(CHAPTER, cell_id, "another")
    with pytest.raises(LabkitError, match="nothing was published"):
        course("publish ../out")
    change(CHECKS, "Chapter()", f"Chapter()\nchapter.retire('{cell_id}')")
    assert course("check") == 0


def test_students_get_only_what_is_listed_linked_and_released():
    for name in (
        "checks.py~",
        "checks-Copy1.py",
        "solution/a",
        "app/a.py~",
        "key.txt",
        "../../a.md",
    ):
        (EXERCISE / name).parent.mkdir(exist_ok=True)
        (EXERCISE / name).write_text("walrus")
    (EXERCISE / "app/a.py").touch(0o755)
    change(EXERCISE / "exercise.toml", "files = []", "")
    assert [path.name for path in Exercise.load(EXERCISE).files] == ["app", "key.txt"]
    assert course("check") == 1
    change(EXERCISE / "exercise.toml", "minutes", 'files = ["app"]\nminutes')
    change(CHAPTER, '"outputs": []', '"outputs": [{"text": "walrus"}]')
    change("notebooks/31-walrus.ipynb", "[x] ", "")  # a draft holds nothing up
    course("edit chapter 00")
    assert "labkit:" not in Path("course.toml").read_text()
    course("publish ../out")
    for secret in ("walrus", "uses_busybox", "TICKET={ticket}"):
        assert secret not in everything("../out")
    with chdir("../out"):
        assert os.access(EXERCISE / "app/a.py", os.X_OK)
        for secret in ("#|", "[x]", "COLOR=blue", "replaces"):
            assert secret not in Path(CHAPTER).read_text()
        for page in (*Path().glob("*.md"), *Path().glob("notebooks/*")):
            assert [link for link in links_in(str(page), page) if not Path(link).exists()] == []
    shutil.copy(EXERCISE / "checks.py", EXERCISE / "app/old.txt")
    assert course("check") == 1


@pytest.mark.long
def test_publishing_overwrites_nothing_made_by_hand(capsys):
    course("publish ../out --until all")
    Path("../out/README.md").write_text("mine")
    course("publish ../out")
    assert capsys.readouterr().out.endswith(": 0 files changed\n")
    course("publish ../out --until 2020-01-06")
    assert "walrus" not in everything("../out")
    assert Path("../out/README.md").exists()
    change("../out/start.md", "Welcome", "Hello")
    with pytest.raises(Conflict, match=r"start\.md"):
        course("publish ../out")
    with pytest.raises(InvalidParameter, match="solutions"):
        course("publish ..")


@pytest.mark.skipif(not shutil.which("git"), reason="needs git")
@pytest.mark.long
def test_students_get_weeks_and_corrections_through_git_with_their_work_kept(tmp_path, capsys):
    def publish(options=""):
        course(f"publish ../out {options}")
        script = "git init -q; git add -A; git -c user.name=a -c user.email=a@a.test commit -qm a"
        subprocess.run(script, shell=True, cwd="../out", check=True)

    publish()
    with pytest.raises(LabkitError):
        course(f"copy ../ann --from file://{tmp_path}/out")
    assert "is code" in capsys.readouterr().err
    assert not Path("../ann").exists()
    course(f"copy ../ann --from file://{tmp_path}/out --trust")
    course("copy ../ben --from ../out --trust")
    with chdir("../ann"):
        assert course_files() == Path.cwd() / ".course"
        change(CHAPTER, "____", "my answer")
        record_part("30", "a")
    change(CHAPTER, "A=first", "A=corrected")
    publish("--until all")
    course("copy ../ann")
    assert f"{CHAPTER} was updated" in capsys.readouterr().out
    with chdir("../ann"):
        for text in ("my answer", "A=corrected", "Quick route:** Continue with [31", "(00-why"):
            assert text in Path(CHAPTER).read_text()
        course("route quick")
        assert "(00-why" not in Path(CHAPTER).read_text()
        assert parts_done("30") == {"a"}
    with chdir("../ben"):
        assert parts_done("30") == set()
    shutil.rmtree("../out")
    assert course("copy ../ann") == 0
    assert "was not updated" in capsys.readouterr().err


@pytest.mark.long
def test_consent_to_one_origin_does_not_cover_another():
    course("publish ../out")
    course("copy ../ann --from ../out --trust")
    change(CHAPTER, "A=first", "A=stranger")
    course("publish ../other")
    with pytest.raises(LabkitError):
        course("copy ../ann --from ../other")
    assert "A=stranger" not in everything("../ann")
    course("copy ../ann --from ../other --trust")
    assert "A=stranger" in everything("../ann")


def test_a_link_hands_out_nothing_from_an_exercise():
    Path("slides.txt").touch()
    Path("welcome.md").write_text(f"[checks]({EXERCISE}/checks.py) and [slides](slides.txt)")
    files = supporting_files(load_course(Path()))
    assert "slides.txt" in files
    assert f"{EXERCISE}/checks.py" not in files


def test_a_dropped_chapter_goes_unless_it_has_work():
    course("preview")
    change("preview/notebooks/31-walrus.ipynb", "____", "mine")
    Path("course.toml").write_text('id = "a"\ntitle = "a"\n[[weeks]]\nchapters = ["30-first"]')
    course("preview")
    assert {path.name[:2] for path in Path().glob("preview/notebooks/*.ipynb")} == {"30", "31"}


def test_an_unfit_origin_or_directory_is_refused():
    course("publish ../out")
    for line, message in (
        ("../a --from .", "not a published course"),
        ("../a --from ../absent", "neither a directory nor a git URL"),
        ("notebooks --from ../out", "holds something else"),
    ):
        with pytest.raises(LabkitError, match=message):
            course(f"copy --trust {line}")
    Path("../out/.course/link").symlink_to(Path("course.toml").absolute())
    with pytest.raises(InvalidParameter, match="symbolic link"):
        course("copy --trust ../a --from ../out")


@pytest.mark.long
def test_an_older_handout_is_no_edit():
    change(EXERCISE / "exercise.toml", "files = []", 'files = ["data"]')
    (EXERCISE / "data").write_text("old\n")
    course("publish ../out")
    handout = read_notebook("../out" / EXERCISE / "30-first.ipynb")
    (EXERCISE / "data").write_text("new\n")
    for path in EXERCISE.glob("*.ipynb"):
        change(path, "1000 + seed", "seed + 1000")
    course("publish ../out")
    for folder in (Path("30-first"), "../out/.course" / EXERCISE):
        exercise = Exercise.load(folder)
        assert restore_given_cells(handout, exercise.editions(handout))[1] == []
        assert not exercise.is_edited("data", b"old\r\n")
        assert exercise.is_edited("data", b"mine")
    assert "TICKET={ticket}" not in everything("../out")


@pytest.mark.long
@pytest.mark.namespaces
def test_a_run_passes_the_template_and_finds_a_check_that_accepts_a_wrong_answer(capsys):
    change("course.toml", "2020-01-06", "2020-01-06\nexercises = []")
    change("notebooks/31-walrus.checks.py", 'get("COLOR")', 'get("COLOR", "blue")')
    assert course("check --run 30 31") == 1
    output = capsys.readouterr().out
    assert "✔ chapter 30-first: 2 answers" in output
    assert "✘ chapter 31-walrus" in output
    assert "is not refused" in output


@pytest.mark.long
@pytest.mark.namespaces
def test_a_run_names_the_line_of_a_premise_that_raises(capsys):
    change("course.toml", "2020-01-06", "2020-01-06\nexercises = []")
    change(CHECKS, "import Chapter,", "import Chapter, Premise,")
    premises = 'premises=[Premise("a container", lambda world: world.contaners())]'
    change(CHECKS, 'step("twice"', f'step("twice", {premises}')
    change(CHECKS, 'step("Task 30.1"', f'step("Task 30.1", {premises}')
    assert course("check --run 30") == 1
    output = capsys.readouterr().out
    assert output.count("PROBLEM") == output.count("a premise raises an exception") == 2
    assert "has no attribute 'contaners' (30-first.checks.py, line 4)" in output
    assert "Traceback" not in output
