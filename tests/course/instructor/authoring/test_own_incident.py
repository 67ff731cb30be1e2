"""An instructor's incident in real labs: from its validation to a class's marks."""

import json
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from labkit.instructor.authoring.exercise.new_edition import variants_table
from labkit.instructor.authoring.exercise.template import create_exercise
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.lessons.copy.copy_seed import SEED_FILE
from labkit.practice.drills.incident import evidence_of
from labkit.practice.drills.incident_solution import repair_cells
from labkit.practice.drills.variants import find_offer
from labkit.records.course.incident_files import VARIANTS_TABLE
from labkit.records.course.incident_question import ANSWER_ID
from tests.course.conftest import ROOT, need_images
from tests.course.exercises.test_false_starts import run_below
from tests.course.grading.handin.test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures
from tests.support.learners.terminal_student import TerminalStudent
from tests.unit.instructor.authoring.test_own_incidents import THIRD, edit

pytestmark = [pytest.mark.namespaces, pytest.mark.timeout(600)]

MANUAL = re.search(r"(?s)```python\n(.*?)```", (ROOT / "docs/incidents.md").read_text())[1]
SERVER = "busybox httpd -f -p {} -h /etc"
CREATE = {
    "swarm": "docker service create -d --no-resolve-image --name <app> --stop-grace-period 0s ",
    "kubernetes": "kubectl create namespace <app>\\nkubectl -n <app> create deployment <app> "
    "--image busybox:1.38 -- ",
}
ON_A_CLUSTER = {
    "swarm": (
        "docker service inspect <app>",
        "docker service update -d --no-resolve-image --args 'httpd -f -p <port> -h /etc' <app>",
    ),
    "kubernetes": (
        "kubectl -n <app> get deployment <app> -o yaml",
        (
            "kubectl -n <app> delete deployment <app>\nkubectl -n <app> create deployment <app> "
            f"--image busybox:1.38 -- {SERVER.format('<port>')}"
        ),
    ),
}


@pytest.fixture(autouse=True)
def directory(own_lab, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    monkeypatch.chdir(tmp_path)


def labkit(line, *, status=0, cwd=None):
    argv = [sys.executable, "-m", "labkit.cli", *line.split()]
    result = subprocess.run(argv, capture_output=True, text=True, check=False, cwd=cwd)
    shown = result.stdout + result.stderr
    print(f"$ labkit {line}\n{shown}")
    assert result.returncode == status
    return " ".join(shown.split())


def write_exercise(source, incident, variants):
    folder = Path("mine").absolute()
    create_exercise(folder, incident=incident)
    (folder / "incidents.py").write_text(source)
    settings = VARIANTS_TABLE.sub("", (folder / "exercise.toml").read_text())
    settings = settings.replace('["busybox"]', '["busybox", "busybox:1.38"]')
    (folder / "exercise.toml").write_text(settings + variants_table({incident: variants}))
    return folder


def test_the_template_validates():
    labkit("exercise new till --incident till")
    shown = labkit("exercise validate till")
    assert shown.count("fails unrepaired, passes repaired") == 2
    assert shown.count("✔") == 5


@pytest.mark.slow
@pytest.mark.parametrize("platform", ["docker", *ON_A_CLUSTER])
def test_the_manuals_example_validates_on_each_platform(platform):
    source = MANUAL
    if platform in ON_A_CLUSTER:
        diagnose, repair = ON_A_CLUSTER[platform]
        source = source.replace('"docker"', f'"{platform}"')
        source = source.replace("docker run -d --init --name <app> ", CREATE[platform], 1)
        source = source.replace("docker ps --no-trunc --filter name=<app>", diagnose)
        source = re.sub(r'(?s)repair=""".*?"""', f'repair="""{repair}"""', source)
    write_exercise(source, "server", ["wrong-port"])
    assert "✔ variant wrong-port" in labkit("exercise validate mine")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("-p <wrong_port> -h", "-p <port> -h", "it shows no symptom"),
        ("docker ps --no-trunc", "docker ps -q", "the output of diagnose does not match"),
        ("-p <port> -h", "-p <api_port> -h", "it fails after its repair"),
        ("docker rm -f <app>", "docker rm <app>", "the repair does not run"),
        ('found="no answer"', 'found="try <wrong_port>"', "Check gives the evidence away"),
        ("page.exit_code", "page.status", "AttributeError"),
    ],
)
def test_a_variant_that_does_not_hold_is_explained(old, new, message):
    write_exercise(MANUAL.replace(old, new), "server", ["wrong-port"])
    assert re.search(
        f"✘ variant wrong-port: .*{message}", labkit("exercise validate mine", status=1)
    )


@pytest.mark.slow
def test_an_instructor_tries_a_variant_and_leaves_nothing():
    labkit("exercise new till --incident till")
    shown = labkit("exercise variants till --start renamed-file")
    assert "The night shift has closed its tickets" in shown
    edit(Path("till/incidents.py"), "VARIANTS = [", "VARIANTS = [[")
    labkit("drill check", status=1)
    assert "Does the till reach a server" in labkit("drill hint")
    assert "mv /www/price." in labkit("drill solution")
    assert not labkit("docker ps -aq")
    assert not list(Path().rglob("drill-*"))
    assert "no drill is due" in labkit("drill --review", status=1)


@pytest.mark.slow
def test_a_class_is_graded_by_variant_also_after_a_new_edition(own_lab, tmp_path):  # noqa: F811
    course = tmp_path / "course"
    course.mkdir()
    head = 'id = "c"\ntitle = "C"\npersonal_seeds = true\nincident_question = 2\n'
    (course / "course.toml").write_text(f'{head}[[weeks]]\ntitle = "One"\n')
    labkit("course add exercise 31-till --incident till", cwd=course)
    edit(course / "course.toml", "draft = true", "date = 2020-01-06")
    source = course / "exercises/31-till"
    need_images(own_lab, source)
    labkit("course publish ../published", cwd=course)
    offer, drills = find_offer("till", source), {}
    Path("handed-in").mkdir()
    for name, variant in (("ada", "wrong-port"), ("ben", "renamed-file")):
        seed = next(n for n in range(2 * 10**9, 3 * 10**9) if offer.selected(n).name == variant)
        drills[name] = offer.drill(seed)
        (tmp_path / name / SEED_FILE).parent.mkdir(parents=True)
        (tmp_path / name / SEED_FILE).write_text(f"{seed}\n")
        labkit(f"course copy {name} --from published --trust")

    assert "finished every chapter" not in Path("ada/start.md").read_text()

    def begin(name):
        student = TerminalStudent(
            tmp_path / name / "exercises/31-till/31-till.ipynb", is_real=False
        )
        for cell_id in ("parameters", "setup"):
            student.run(cell_id)
        assert drills[name].variant.report in " ".join(student.run("incident").text.split())
        student.run(
            "incident-evidence", f"answer('evidence', {evidence_of(drills[name]).answer!r})"
        )
        return student

    with closing(begin("ada")) as ada:
        assert ada.check()["score"] == 1
        assert "Does the till reach" in ada.kernel.run("%hint", "labkit-panel").text
        ada.type(f"docker rm -f {drills['ada'].values['app']}-stock-1")
        assert "has started again" in ada.type("cd /; labkit drill incident till --again")
        run_below(ada, "incident-repair", repair_cells(drills["ada"]))
        debrief = ada.run("check").text
        assert "nothing listens" in debrief
        assert "--like" not in debrief
    with closing(begin("ben")) as ben:
        # The course moves on while he is in the middle of it.
        edit(source / "incidents.py", "VARIANTS = [\n", THIRD)
        labkit(
            "exercise edition exercises/31-till 2027 --add third --retire renamed-file", cwd=course
        )
        edit(source / "incidents.py", '"renamed-file"', '"gone"')
        labkit("course publish ../published", cwd=course)
        labkit("course copy ben")
        assert "already built" in ben.run("incident").text
        assert ben.check()["score"] == 1
    for student, points, answer in ((ada, 4, "Not DNS."), (ben, 1, "Not the network.")):
        assert "A written answer is empty" in str(student.hand_in())
        document = json.loads(student.path.read_text())
        next(cell for cell in document["cells"] if cell["id"] == ANSWER_ID)["source"] = answer
        student.path.write_text(json.dumps(document))
        receipt = student.hand_in()
        assert (receipt["score"], receipt["warnings"]) == (points, [])
        student.path.with_suffix(".zip").rename(f"handed-in/{student.path.parts[-4]}.zip")

    labkit("grade exercises/31-till --submissions ../handed-in --out ../grades", cwd=course)
    rows = {row.student: row for row in GradeDirectory(Path("grades")).grades()}
    assert {name: (row.variants, row.score, row.unmarked) for name, row in rows.items()} == {
        "ada": (["wrong-port"], 4, 1),
        "ben": (["renamed-file"], 1, 1),
    }
    assert all("not marked yet" in reason for row in rows.values() for reason in row.review)
    assert "renamed-file" in Path("grades/exercise-report.html").read_text()
    stored = "".join(path.read_text() for path in Path("grades").rglob("*.json*"))
    assert "The other variants' causes" in stored
