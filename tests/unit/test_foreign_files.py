"""A user's files, under new names and under labkit's, outlast commands in any order."""

import random
import shutil
from contextlib import chdir, suppress
from pathlib import Path

import pytest

from labkit.base.errors import Conflict
from labkit.base.lab.lab_files import CLAIM
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.lab.reset import reset_labs
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.exercise.release import release_exercise
from labkit.instructor.gradebook import cli as gradebook_cli
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.publication import Publisher
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.project.files import catch_up
from labkit.records.course import course_config
from labkit.records.course.course_copy import MARK
from tests.unit.instructor.gradebook.records import save
from tests.unit.instructor.gradebook.test_gradebook import result

pytestmark = pytest.mark.long

COURSE = 'id = "cs"\ntitle = "CS"\nfiles = {}\n[[weeks]]\nchapters = ["30-a"]\n'
GIVEN = ["report.md", "data/a.csv", "notebooks/a.svg"]
IN_A_COPY = [*GIVEN, "start.md", "notebooks/glossary.md", "notebooks/30-a.ipynb"]
NAMES = {
    "home": ["hosts/list", "kube/a.yaml", "swarm/a.yaml", "disk/a", "etc/a", "catalog/images/a"],
    "run": ["bin/docker", "compose/compose.yaml", "nodes/list", "kernel/config"],
    "copy": [*IN_A_COPY, "playground.ipynb", "tour.ipynb", ".course/report.md", ".course/mine"],
    "site": IN_A_COPY,
    "handouts": ["30-a/30-a.ipynb"],
    "out": ["grades.csv", "grades.new.csv", "grades.xlsx", "reports/ann.html", "results.json"],
    "project": ["app.py", "Dockerfile", "Dockerfile.reference", "compose.yaml"],
}
LAB_STATE = ["labkitd.lock", "nodes.json", "hosts/default/docker/a", "swarm-2/control.lock"]


def put(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def author(line):
    with chdir("cs"):
        main(line.split(), selection=Selection.from_environment())


@pytest.fixture(autouse=True)
def lab(short_tmp, monkeypatch):
    monkeypatch.chdir(short_tmp)
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    return LabPaths.from_environment()


@pytest.fixture
def course():
    main(["new", "cs"], selection=Selection.from_environment())
    author("add chapter 30-a")
    author("add exercise 30-a")
    publish([], "")
    update()


def publish(names, text):
    for name in names:
        put(f"cs/{name}", text)
    put("cs/course.toml", COURSE.format(names))
    author("publish ../published")


def update():
    main(["copy", "copy", "--from", "published", "--trust"], selection=Selection.from_environment())


def grade(score):
    directory = GradeDirectory(Path("out"))
    save(directory, result(student="ann", score=score))
    Publisher(directory).publish()
    assert gradebook_cli.main(["gradescope", "out"], Selection.from_environment()) == 0


def lose_records():
    for name in (f"copy/{MARK}", "copy/.labkit/source.log", "out/grader/written.log"):
        Path(name).unlink(missing_ok=True)


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in range(1, 5))]
)
def test_planted_files_outlast_commands_in_random_order(seed, lab, course):
    rng = random.Random(seed)
    shutil.copytree("published", "site")
    lab.prepare()
    commands = [
        lambda: publish(rng.sample(GIVEN, 2), f"edition {rng.random()}"),
        lambda: author("publish ../site"),
        lambda: release_exercise(Exercise.load(Path("cs/exercises/30-a")), Path("handouts")),
        lambda: catch_up(Path("project"), rng.randrange(5)),
        lambda: grade(rng.randrange(5)),
        lambda: reset_labs(lab),
        lab.prepare,
        update,
    ]
    steps = [*commands, *commands, lose_records]
    rng.shuffle(steps)
    places = [f"{root}/{name}" for root, names in NAMES.items() for name in [*names, "new/file"]]
    moments = {place: rng.randrange(len(steps)) for place in places}
    for moment, step in enumerate([*steps, *commands]):
        for place in places:
            if moments[place] == moment:
                put(place, f"<planted {place}>\n")
        with suppress(Conflict):
            step()
    for root in NAMES:
        contents = b"".join(path.read_bytes() for path in Path(root).rglob("*") if path.is_file())
        for place in places:
            assert not place.startswith(root) or f"<planted {place}>".encode() in contents, place


def test_an_update_names_the_files_that_it_kept_or_trashed(course, capsys):
    put("copy/report.md", "mine")
    put("copy/.course/notes", "mine")
    publish(GIVEN, "given")
    update()
    output = capsys.readouterr().out
    assert "kept your version of report.md;" in output
    assert "of .course/notes is in `labkit trash`" in output
    assert [Path("copy", name).read_text() for name in GIVEN] == ["mine", "given", "given"]


@pytest.mark.parametrize("name", ["home/kube/a.yaml", "home/disk", "run/kubeconfig"])
def test_a_lab_neither_starts_on_a_file_under_its_name_nor_deletes_it(lab, name):
    put(name, "mine")
    with pytest.raises(Conflict, match="it would overwrite"):
        lab.prepare()
    reset_labs(lab)
    assert Path(name).read_text() == "mine"


def test_what_was_there_before_the_lab_stays(lab):
    put("home/grading/images/scan.png")
    lab.prepare()
    put("home/catalog/blobs/a")
    assert f"in {lab.home}: grading." in reset_labs(lab)
    assert Path("home/grading/images/scan.png").exists()


def test_a_home_of_an_earlier_release_starts_and_is_reset(lab):
    for name in (*LAB_STATE, "photos/a.png", "game/control.json"):
        put(lab.home / name)
    lab.prepare()
    assert not (lab.home / CLAIM).exists()
    assert f"in {lab.home}: game, photos." in reset_labs(lab)
    assert not lab.run.exists()


def test_a_reset_removes_the_writes_that_a_kill_interrupted(lab):
    lab.prepare()
    put(lab.run / ".writing-0123456789ab")
    for directory in (".", "kube", "managers", "swarm", "swarm-2", "catalog/images", "owners"):
        put(lab.home / directory / ".writing-0123456789ab")
    reset_labs(lab)
    assert not lab.home.exists()
    assert not lab.run.exists()


def test_an_instructors_own_grader_directory_is_refused():
    put("out/grader/roster.csv")
    with pytest.raises(Conflict, match="labkit did not write"):
        grade(1)


def test_what_was_added_to_a_clone_is_part_of_its_course(monkeypatch):
    put("course.toml", COURSE.format([]))
    for name in ("30-a.ipynb", "40-b.ipynb", "40-b.checks.py", "b.csv"):
        put(f"notebooks/{name}")
    put("exercises/40-b/checks.py")
    assert list(course_config.load_course(Path()).chapters) == ["30"]
    monkeypatch.setattr(course_config, "builtin_course", Path.cwd)
    clone = course_config.load_course(Path())
    assert (list(clone.chapters), list(clone.exercises)) == (["30", "40"], ["40-b"])
    assert clone.sections[-1].files == (Path("notebooks/b.csv"),)
