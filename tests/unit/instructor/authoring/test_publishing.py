"""Publishing gives away only what it lists, on its dates, and that arrives whole."""

import datetime
import json
import os
import random
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

from labkit.base.errors import CommandError, InvalidParameter
from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.instructor.authoring.course.publish import released_until
from labkit.instructor.authoring.exercise.template import create_exercise
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_config import load_course
from labkit.records.course.markdown import link_addresses, without_comments
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.schedule import exercise_dates, lesson_dates
from tests.unit.instructor.authoring.test_own_course import (
    CHAPTER,
    CHECKS,
    EXERCISE,
    change,
    course,
    everything,
    own_course,  # noqa: F401 - a fixture
)

pytestmark = pytest.mark.long

HANDOUT, SOLUTION = f"{EXERCISE}/30-first.ipynb", f"{EXERCISE}/solution.ipynb"
MANUAL = Path(__file__).resolve().parents[4] / "docs"
COMMIT = "git init -q; git add -A; git -c user.name=a -c user.email=a@a.test commit -qm a"
needs_git = pytest.mark.skipif(not shutil.which("git"), reason="needs git")


def append(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    with open(path, "a", newline="") as file:
        file.write(text)


def shell(script, directory="../out"):
    subprocess.run(script, shell=True, cwd=directory, check=True)


def give(name, text):
    change(EXERCISE / "exercise.toml", "files = []", f'files = ["{name.split("/")[0]}"]')
    append(EXERCISE / name, text)


class Secrets:
    """Plants secrets, and remembers the one file of the printed list that may hold each."""

    def __init__(self, seed):
        self.rng, self.allowed = random.Random(seed), {}

    def new(self, listed_as=None):
        secret = f"secret{self.rng.getrandbits(48):012x}"
        self.allowed[secret] = listed_as
        return secret

    def link(self, page, *, is_public=False):
        name = f"sheet{len(self.allowed)}.txt"
        path = Path(page).with_name(name)
        append(path, self.new(str(path) if is_public else None))
        return self.rng.choice([f"[a]({name})", f"![a](<{name}>)", f"<a href='{name}'>a</a>"])

    def markdown(self, page, listed_as):
        scheme = f"{self.new()} {self.link(page)}"
        blocks = [
            self.new(listed_as),
            f"<!-- {self.new()}\n\n{self.link(page)} -->",
            f"A stray ` and <!-- {self.new()} {self.link(page)} --> text",
            f"[//]: # ({self.new()})",
            f"=== BEGIN MARK SCHEME ===\n{scheme}\n=== END MARK SCHEME ===",
            f"~~~\n{self.link(page)} <!-- {self.new(listed_as)} -->\n~~~",
        ]
        self.rng.shuffle(blocks)
        return "\n\n" + "\n\n".join(blocks) + "\n"

    def notebook(self, path, listed_as=None):
        document = json.loads(Path(path).read_text())
        document["metadata"] |= {"authors": [self.new()], "widgets": {"state": self.new()}}
        cells = [
            ("markdown", self.markdown(path, listed_as), {"comment": self.new()}),
            ("markdown", f"{self.new()} {self.link(path)}", {"tags": ["instructor"]}),
            ("code", self.new(), {"tags": ["instructor"]}),
            ("raw", self.new(), {"slideshow": {"slide_type": "notes"}}),
            ("code", f"### BEGIN HIDDEN TESTS\n{self.new()}\n### END HIDDEN TESTS", {}),
            ("code", f"### BEGIN SOLUTION\n{self.new()}\n### END SOLUTION", {}),
        ]
        self.rng.shuffle(cells)
        for number, (kind, source, metadata) in enumerate(cells):
            cell = {"cell_type": kind, "id": f"c{number}", "source": source, "metadata": metadata}
            document["cells"].insert(-1, cell)
        for cell in document["cells"]:
            if cell["cell_type"] == "code":
                cell["outputs"] = [{"output_type": "stream", "text": self.new()}]
            else:
                cell["attachments"] = {"deleted.png": {"image/png": self.new()}}
        Path(path).write_text(json.dumps(document))

    def python(self, path, listed_as=None):
        append(path, f'\n# {self.new()}\n"{self.new()}"\ndef helper():\n    """{self.new()}"""\n')
        append(path, f"    return '{self.new(listed_as)}'  # {self.new()}\n")


@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_a_secret_is_published_only_where_the_list_says(seed, capsys):
    secrets = Secrets(seed)
    give("app/data", secrets.new(f"{EXERCISE}/app/data"))
    later = f'title = "{secrets.new("start.md")}"\nabout = "{secrets.new()}"\nfiles = ["later.md"]'
    change("course.toml", "2999-01-07", f"2999-01-07\n{later}")
    append("later.md", secrets.new() + secrets.link("later.md"))
    Path("alias.md").symlink_to("later.md")
    append("welcome.md", "\n[a](later.md) [b](alias.md) [c](sheet.md) ")
    append("welcome.md", secrets.link("welcome.md", is_public=True))
    append("welcome.md", secrets.markdown("welcome.md", "start.md"))
    append("sheet.md", secrets.markdown("sheet.md", "sheet.md"))
    course(f"add exercise {secrets.new()}")
    course(f"add chapter 40-{secrets.new()}")
    append("course.toml", f'title = "{secrets.new()}"\n')
    for path in map(str, sorted(Path().rglob("*.ipynb"))):
        secrets.notebook(path, {CHAPTER: CHAPTER, SOLUTION: HANDOUT}.get(path))
    for path in map(str, sorted(Path().rglob("*checks.py"))):
        secrets.python(path, f".course/{path}" if "30-first" in path else None)
    change(EXERCISE / "checks.py", '"busybox" in', f'"{secrets.new()}" in')  # the hidden check
    for path in (*sorted(Path().rglob("*.toml")), "images.lock", ".gitignore"):
        append(path, f"# {secrets.new()}\n")
    for directory in (".", "notebooks", "exercises", EXERCISE, EXERCISE / "planted"):
        for name in ("README.md", ".env", "model.png", ".ipynb_checkpoints/a", "app/data~"):
            append(Path(directory, name), secrets.new())
    course("lecture 30")
    course("publish ../earlier")
    change(SOLUTION, "Level 2", "Level two")  # so that there is an earlier handout
    capsys.readouterr()

    before = everything(".")
    course("publish --dry-run ../out")
    assert everything(".") == before
    assert not Path("../out").exists()
    planned = capsys.readouterr().out
    course("publish ../out")
    assert capsys.readouterr().out.splitlines()[:-1] == planned.splitlines()[:-1]

    listed, published = set(re.findall(r"(?m)^new +(\S+) +\S", planned)), set()
    originals = {
        ".course/.page.md": "start.md",
        ".course/course.toml": "start.md",
        ".course/exercises/earlier-editions.json": HANDOUT,
    }
    for path in filter(Path.is_file, Path("../out").rglob("*")):
        name = re.sub(r"\.handout/[^/]+/", "", str(path.relative_to("../out")))
        if name not in listed:
            name = re.sub(r"^\.(course|labkit)/|\.generated$", "", name)
        assert name in listed or name == ".labkit-published.json"
        for secret in re.findall(r"secret[0-9a-f]{12}", f"{path} {path.read_bytes()}"):
            assert secrets.allowed[secret] == originals.get(name, name), (path, secret)
            published.add(secret)
    assert published == {secret for secret, place in secrets.allowed.items() if place}


def test_markdown_is_read_as_it_is_shown():
    text = "[a][r] `<!-- [b](b) -->` <!-- [c](c) -->\n\n    <!-- [d](d) -->\n\n[r]: a\n[s]: s\n"
    assert list(link_addresses(text)) == ["a"]
    assert without_comments(f"{text}<!-- open") == text.replace("<!-- [c](c) -->", "")


def test_a_new_exercise_of_a_released_chapter_is_a_draft():
    course("add exercise 31-walrus")
    course("publish ../out --until all")
    assert not Path("../out/exercises/31-walrus").exists()
    change("course.toml", "draft = true", "")
    course("publish ../out")
    assert Path("../out/exercises/31-walrus").exists()


def test_an_exercise_made_by_hand_after_its_chapter_went_out_waits_to_be_listed(capsys):
    append("course.toml", '[[weeks]]\nchapters = ["labkit:01-what-is-a-container"]\n')
    course("publish ../out --until all")
    for name in ("31-walrus", "01-what-is-a-container"):
        create_exercise(Path("exercises", name))
    course("publish ../out")
    output = capsys.readouterr().out
    assert "students do not get your exercises/31-walrus" in output
    assert output.endswith(": 0 files changed\n")

    shutil.rmtree("exercises/01-what-is-a-container")
    course("edit exercise 01")
    change("course.toml", "2999-01-07", '2999-01-07\nexercises = ["31-walrus"]')
    assert set(load_course(Path()).exercises.values()) == set(Path().glob("exercises/*/"))


def test_a_missing_prerequisite_holds_up_only_its_own_week():
    change("course.toml", '"31-walrus"', '"31-walrus", "labkit:08-networks"')
    assert course("publish ../out") == 0
    with pytest.raises(CommandError, match="nothing was published"):
        course("publish ../out --until all")


def manual_block(containing, page="courses.md"):
    blocks = re.findall(r"(?ms)^ *```\w+\n(.*?)^ *```", (MANUAL / page).read_text())
    return next(block for block in blocks if containing in block)


def test_the_course_file_of_the_manual_has_no_error():
    Path("course.toml").write_text(manual_block("[[weeks]]").replace("30-variables", "30-first"))
    assert course("check") == 0


@needs_git
def test_the_commands_of_the_manual_never_commit_the_private_course():
    script = manual_block("remote add", "teaching.md").replace("labkit course publish", "false")
    subprocess.run(script, shell=True, check=False)
    assert not Path(".git").exists()


def test_a_picture_that_only_the_solution_shows_is_refused(capsys):
    give("img/model.png", "")
    document = json.loads(Path(SOLUTION).read_text())
    note = {"metadata": {"tags": ["instructor"]}, "source": "![model](img/model.png)"}
    document["cells"].append({"cell_type": "markdown", "id": "note", **note})
    Path(SOLUTION).write_text(json.dumps(document))
    assert course("check") == 1
    assert "img/model.png holds the solution" in capsys.readouterr().out


def test_the_grader_takes_removed_hidden_tests_for_no_edit():
    change(SOLUTION, "+ seed", r"+ seed\n### BEGIN HIDDEN TESTS\nassert 1\n### END HIDDEN TESTS")
    course("publish ../out")
    exercise = Exercise.load(EXERCISE)
    for path in (Path("../out", HANDOUT), Path(SOLUTION)):
        notebook = read_notebook(path)
        assert restore_given_cells(notebook, exercise.editions(notebook))[1] == []


def test_a_copy_is_repaired_or_refused(capsys):
    give("run.sh", "true\n")
    (EXERCISE / "run.sh").chmod(0o755)
    course("publish ../out")
    script, copied = "../out/.course" / EXERCISE / "run.sh", "../ann" / EXERCISE / "run.sh"
    script.write_bytes(b"true\r\n")
    script.chmod(0o644)
    course("copy ../ann --from ../out --trust")
    assert os.access(copied, os.X_OK)
    # 0.4.0 reads no list. It stops at the first key that it does not know, and prints it.
    keys = list(tomllib.loads(Path("../out/.course/course.toml").read_text()))
    assert "needs a newer labkit" in keys[0]
    for damage, message in (
        (lambda: script.write_text("tr"), "run.sh was changed"),
        (script.unlink, "run.sh is missing"),
        (lambda: change("../out/.course/published.json", 'kit": "', 'kit": "9'), "newer labkit"),
        (lambda: append("../out/.course/published.json", "]"), "is damaged"),
    ):
        damage()
        with pytest.raises(InvalidParameter, match=message):
            course("copy ../ben --from ../out --trust")
        course("copy ../ann")
        assert message in capsys.readouterr().err
        assert copied.read_bytes() == b"true\n"
    Path("../out/.course/published.json").unlink()  # as earlier releases published it
    assert course("copy ../ben --from ../out --trust") == 0


@needs_git
def test_git_neither_changes_nor_drops_a_given_file(capsys):
    give("app/.env", "A=1\r\nB=2\n")
    append(EXERCISE / "app/.gitignore", ".env\n")
    append("../out/.gitattributes", "* text=auto\n")
    course("publish ../out")
    advice = capsys.readouterr().out.splitlines()[-1]
    shell(f"git init -q; {advice}; {COMMIT}; git clone -qc core.autocrlf=true . ../clone")
    course("copy ../ann --from ../clone --trust")
    for copy in ("../clone", "../ann"):
        assert (copy / EXERCISE / "app/.env").read_bytes() == b"A=1\r\nB=2\n"
    course("publish ../out")
    assert "git ignores" not in capsys.readouterr().out


@needs_git
def test_a_student_who_began_with_git_clone_gets_later_weeks(capsys):
    course("publish ../out")
    shell(f"{COMMIT}; git clone -q . ../in-place; git clone -q . ../clone")
    course("copy ../ann --from ../clone --trust")
    change(f"../in-place/{CHAPTER}", "____", "my answer")
    course("publish ../out --until all")
    shell(COMMIT)
    capsys.readouterr()
    for _ in range(2):  # the second time without the repository
        for copy in ("../in-place", "../ann"):
            course(f"copy {copy} --trust")
            assert Path(copy, "notebooks/31-walrus.ipynb").exists()
        shutil.rmtree("../out", ignore_errors=True)
    assert "trash" not in capsys.readouterr().out
    assert "my answer" in Path("../in-place", CHAPTER).read_text()


def test_answers_follow_a_rename_and_corrections_in_conflict_are_announced(capsys):
    give("shop.env", "PORT=1\n")
    change("course.toml", "2020-01-06", '2020-01-06\nexercises = ["30-first"]')
    course("preview")
    change(f"preview/{CHAPTER}", "____", "my answer")
    change(f"preview/{HANDOUT}", "Level 2", "my note")
    append(f"preview/{EXERCISE}/shop.env", "mine")
    change(SOLUTION, "Which PID", "Which process ID")
    append(EXERCISE / "shop.env", "corrected")
    change("course.toml", '"30-first", ', '"30-renamed", ')
    for path in (CHAPTER, CHECKS):
        Path(path).rename(path.replace("first", "renamed"))
    course("preview")
    assert "my answer" in Path("preview/notebooks/30-renamed.ipynb").read_text()
    assert "process ID" in Path(f"preview/{EXERCISE}/30-first.new.ipynb").read_text()
    output = capsys.readouterr().out
    for notice in ("is now notebooks/30-renamed", "see cell 6 of", f"version of {EXERCISE}/shop"):
        assert notice in output


def test_dates_reach_students_and_the_grader_and_move_to_the_next_year():
    change("course.toml", "page =", 'timezone = "UTC"\npage =')
    change("course.toml", "2020-01-06", "2020-01-06 09:00:00\ndue = 2020-01-12  # Sunday")
    release = datetime.datetime.fromisoformat("2020-01-06 09:00")
    assert released_until(load_course(Path()), release).chapters
    assert not released_until(load_course(Path()), release.replace(hour=8)).chapters
    course("publish ../out")
    page = Path("../out/start.md").read_text()
    assert "(2020-01-06 09:00 UTC)\n\n**Due 2020-01-12 23:59 UTC" in page
    assert lesson_dates(load_course(Path("../out/.course")), "30") == exercise_dates(EXERCISE)
    append("grades/grades.csv", "")
    course("new ../next --from . --start 2021-01-04")
    assert "2021-01-04 09:00:00\ndue = 2021-01-10  # Sun" in Path("../next/course.toml").read_text()
    assert load_course(Path("../next")).id == "next"
    assert not Path("../next/grades").exists()
    os.chdir("../next")
    assert course("check") == 0
