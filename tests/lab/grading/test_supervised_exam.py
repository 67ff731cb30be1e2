"""A supervised exam from `assign` to its marks, in real labs, terminals, kernels and sandboxes."""

from __future__ import annotations

import csv
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import nbformat
import pexpect
import pytest

from labkit.base.files.stored_file import read_json_lines
from labkit.practice.drills.incident import drill_of, evidence_of
from labkit.practice.drills.session import as_magics
from labkit.practice.exam.definition import Exam
from labkit.practice.exam.supervised import variant
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from labkit.records.exam_journal import JOURNAL
from tests.course.exercises.test_false_starts import write_exercise

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.id_range,
    pytest.mark.slow,
    pytest.mark.timeout(600),
]

CHECKS = """\
from labkit.checks import check, expect

@check(title="the notes", points=4, cell="work", out_of=4)
def notes(world):
    for name in ("typed", "piped", "edited", "cell"):
        text = world.exec("web", ["cat", f"/{name}"]).stdout.strip()
        yield expect(text == str(world.seed), expected="the seed", found=text)
"""
SOLUTION = """\
for name in ("typed", "piped", "edited", "cell"):
    %docker exec web sh -c "echo {seed} > /{name}"
"""


class Room:
    """One machine, on which an exam is written, taken and graded."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.environment = {
            **os.environ,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "LABKIT_HOME": str(root / "home"),
            "LABKIT_RUN": str(root / "run"),
        }

    def run(self, script: str, where: str = "ada", status: int = 0) -> str:
        process = subprocess.run(
            ["sh", "-ec", script],
            cwd=self.root / where,
            env=self.environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        assert process.returncode == status, process.stdout + process.stderr
        return process.stdout + process.stderr

    def begin(self, tasks: str) -> Exam:
        self.run(f"labkit exam assign midterm {tasks}", ".")
        path = self.root / "midterm/exam.json"
        path.write_text(json.dumps({**json.loads(path.read_text()), "id": "seeded"}))
        self.run("labkit exercise release midterm; cp -r release/midterm ada; mkdir in", ".")
        self.run("labkit exam start --student ada; labkit exam task 1")
        return Exam.load(path.parent)

    def marks(self) -> tuple[dict[str, str], str]:
        self.run("labkit grade midterm --submissions in --out grades", ".")
        rows = csv.DictReader((self.root / "grades/grades.csv").read_text("utf-8-sig").splitlines())
        review = (self.root / "grades/needs-review.csv").read_text()
        print((self.root / "grades/grader/record.jsonl").read_text())
        return {row["student"]: row["score"] for row in rows}, review


@pytest.fixture
def room():
    # Not below pytest's directory, which is closed to the sandbox's user IDs.
    with tempfile.TemporaryDirectory(prefix="exam-") as root:
        os.chmod(root, 0o711)
        room = Room(Path(root))
        yield room
        room.run("labkit reset --force", ".")


def test_cells_and_terminal_work_count_in_an_instructors_exercise(room):
    folder = room.root / "notes"
    folder.mkdir()
    for name, work in (("notes", "# YOUR CODE HERE"), ("solution", SOLUTION)):
        cells = [
            notebook_cell("code", "parameters", "seed = 0"),
            notebook_cell("code", "load", "%load_ext labkit"),
            notebook_cell("code", "scene", "%docker run -d --init --name web busybox sleep 1d"),
            notebook_cell("code", "work", work, is_solution=True),
        ]
        (folder / f"{name}.ipynb").write_text(notebook_text(cells))
    (folder / "checks.py").write_text(CHECKS)
    (folder / "exercise.toml").write_text('images = ["busybox"]')
    seed = room.begin("notes").seed("ada", "task-1")
    assert not list((room.root / "ada").rglob("checks.py"))
    notebook = room.root / "ada/task-1/task-1.ipynb"
    work = "!docker exec web sh -c 'echo {seed} > /cell'\\n%hint"
    work += "\\nfrom labkit.views.common import actions as a"
    work += "\\nclicks = a.terminal_environment(a.Selection.from_environment())"
    work += "\\na.run_command('docker volume create clicked', clicks)"
    notebook.write_text(notebook.read_text().replace("# YOUR CODE HERE", work))
    room.run("jupyter execute --allow-errors --inplace task-1/task-1.ipynb")
    assert "not available during a supervised exam" in notebook.read_text()
    journal = read_json_lines(room.root / "ada" / JOURNAL)
    assert "docker volume create clicked" in [entry.get("line") for entry in journal]
    other_view = "LABKIT_VIEW_HOME=$LABKIT_HOME labkit docker rm -f web"
    assert "does not show the lab of task-1" in room.run(other_view, status=1)
    room.run(f"""
        echo {seed} | labkit docker exec -i $(labkit docker ps -q) tee /piped
        echo {seed} > note; labkit docker cp "$PWD/note" web:/edited; rm note
    """)
    line = "labkit docker exec -it web sh"
    with pexpect.spawn(line, cwd=str(room.root / "ada"), env=room.environment) as terminal:
        for keys in (f"echo {seed} > /typed", "exit"):
            terminal.expect("# ")
            terminal.sendline(keys)
        terminal.expect(pexpect.EOF)
    assert "only work in its directory" in room.run("labkit docker ps", ".", status=1)
    room.run("labkit exam finish; cp *.zip ../in")
    marks, review = room.marks()
    assert (marks, "ada" in review) == ({"ada": "4"}, False)


def test_drills_survive_a_restart_and_a_copied_journal_earns_nothing(room):
    exam = room.begin("find-secret scaled-to-zero volume-read-only")
    secret, shop, _ = (
        variant(exam.seed("ada", task.name), task.kinds, Path(task.name)) for task in exam.tasks
    )
    room.run("labkit " + secret.fill(secret.faults[0].repair))
    shutil.copytree(room.root / "ada", room.root / "bo")
    journal = room.root / "bo" / JOURNAL
    journal.write_text(journal.read_text().replace('"ada"', '"bo"'))
    room.run(f"""labkit exam task 2; labkit down; printf '\\n{{"kind": "comm' >> {JOURNAL}""")
    edit = "KUBE_EDITOR='sed -i s/replicas:.0/replicas:\\ <replicas>/' labkit kubectl -n <app> edit"
    room.run("labkit exam extend --minutes 5; labkit exam task 2")
    room.run(shop.fill(f"{edit} deployment <web> <api>"))
    for student in ("ada", "bo"):
        room.run("labkit exam finish; cp *.zip ../in", student)
    marks, review = room.marks()
    assert marks == {"ada": "20", "bo": "0"}
    assert "extended by 5 min" in review
    assert "the journal was copied or edited" in review


def test_work_that_was_not_recorded_withholds_the_mark(room):
    room.run("labkit exercise new ticket", ".")
    exam = room.begin("set-quota ./ticket")
    quota = variant(exam.seed("ada", "task-1"), exam.tasks[0].kinds, Path("task-1"))
    room.run("labkit " + quota.fill(quota.faults[0].repair))
    room.run("labkit exam task 2; labkit docker run -d --name worker busybox sleep 1d")
    journal = room.root / "ada" / JOURNAL
    lines = journal.read_text().splitlines()  # as if another client had done that work
    journal.write_text("\n".join(line for line in lines if '"kind": "command"' not in line))
    assert "points" not in room.run("labkit exam finish; cp *.zip ../in")
    marks, review = room.marks()
    assert marks == {"ada": ""}
    assert "task-1: the replay earns 0, but the state that the student left earns 10 more" in review
    assert "task-2: the replay earns 0, but the state that the student left earns 2.5" in review


def test_an_incident_can_be_started_again_in_a_cell_and_in_a_terminal(room):
    folder = write_exercise("volumes", 0, room.root)
    drill = drill_of("volumes", room.begin(f"./{folder.name}").seed("ada", "task-1"))
    damage = drill.fill("docker rm -f <app>\ndocker volume rm <volume>")
    repair = re.sub(r"(?m)^", "labkit ", drill.fill(drill.faults[0].repair))
    work = [
        f"answer('evidence', {evidence_of(drill).answer!r})",
        f"{as_magics(damage)}\n%lab drill incident volumes --again",
    ]
    path = room.root / "ada/task-1/task-1.ipynb"
    notebook = nbformat.read(path, 4)
    for cell in notebook.cells:
        if cell.source == "# YOUR CODE HERE":
            cell.source = work.pop(0)
    nbformat.write(notebook, path)
    room.run("jupyter execute --allow-errors --inplace task-1/task-1.ipynb")
    assert "The incident has started again" in path.read_text()
    room.run(re.sub(r"(?m)^", "labkit ", damage))
    assert "The incident has started again" in room.run("labkit drill incident volumes --again")
    room.run(f"{repair}\nlabkit exam finish; cp *.zip ../in")
    marks, review = room.marks()
    assert (marks, "ada" in review) == ({"ada": "4"}, False), review


def test_an_instructors_own_incident_can_be_a_task(room):
    room.run("labkit exercise new till --incident till", ".")
    seed = room.begin("./till").seed("ada", "task-1")
    drill = drill_of("till", seed, folder=room.root / "till")
    path = room.root / "ada/task-1/task-1.ipynb"
    notebook = nbformat.read(path, 4)
    cell = next(cell for cell in notebook.cells if cell.source == "# YOUR CODE HERE")
    cell.source = f"answer('evidence', {evidence_of(drill).answer!r})"
    nbformat.write(notebook, path)
    room.run("jupyter execute --allow-errors --inplace task-1/task-1.ipynb")
    assert "The incident has started again" in room.run("labkit drill incident till --again")
    room.run("labkit exam finish; cp *.zip ../in")
    marks, review = room.marks()
    assert (marks, "ada" in review) == ({"ada": "1"}, False), review
