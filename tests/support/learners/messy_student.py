"""A student who gives model answers, with drafts, edits, overlaps, pauses, mistakes and restarts.

    python -m tests.support.learners.messy_student FIRST_SEED COUNT

A seed selects a small task and the mess around it. Several seeds share a sitting: one lab, one
notebook, one timeline and one hand-in. The exit status is 1 if Hand in ever differs from Check.
"""

import contextlib
import os
import random
import shutil
import sys
import tempfile
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path

import nbformat

from labkit.base.polling import wait_until
from labkit.client.shutdown import take_down
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.course.conftest import temporary_lab

from .imperfect_learner import open_notebook
from .terminal_student import TerminalStudent, shell_setup, type_script

NAME = "40-mess"
SEEDS_PER_SITTING = 10
RUN = "docker run -d --init --name @"
WAIT = "docker exec @ sh -c 'until [ -e /go ]; do sleep 0.1; done; sleep 1; cp /go /late'"
HAS_RESULT = 'world.exec("@", ["cat", "/result"]).stdout.split() == ["right"]'
HAS_SETTING = 'world.object("configmaps", "@")["data"]["v"] == "right"'
CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: @}\ndata: {v: VALUE}\n"
SERVICE = "services:\n  a:\n    environment: {V: VALUE}\n"
COMPOSE = f"""{SERVICE}    image: busybox
    container_name: @
    init: true
    network_mode: none
    command: [sh, -c, "echo $$V > /result; sleep 1d"]
"""


@dataclass
class Task:
    """A model answer. `@` is the name of its objects and directory, and VALUE is right or wrong.

    It is typed in that directory. `drafts` are files that would spoil it, and `undo` removes it.
    """

    lines: list[str]
    files: dict[str, str] = field(default_factory=dict)
    drafts: dict[str, str] = field(default_factory=dict)
    check: str = HAS_RESULT
    undo: str = "docker rm -f @"


TASKS = {
    "build": Task(
        ["docker build -q -t @ .", f"{RUN} @ sleep 1d"],
        {"Dockerfile": "FROM busybox\nCOPY src/ /\n", "src/result": "VALUE\n"},
        {".dockerignore": "src/result\n"},
    ),
    "mount": Task(
        [
            f"{RUN} -v $PWD/in:/in busybox sleep 1d",
            "docker exec @ sh -c 'cat /in/* > /result'",
        ],
        {"in/a": "VALUE\n"},
        {"in/b": "wrong\n"},
    ),
    "copy": Task(
        [f"{RUN} busybox sleep 1d", "docker cp ./note @:/note", "docker exec @ mv /note /result"],
        {"note": "VALUE\n"},
    ),
    "slow-start": Task(
        [
            f"{RUN} busybox sh -c 'sleep 3; mkdir -p /db; sleep 1d'",
            "sleep 4; docker exec @ sh -c 'echo VALUE >> /result; touch /db/row'",
        ],
        check=HAS_RESULT + ' and world.exec("@", ["ls", "/db/row"]).exit_code == 0',
    ),
    "pipe": Task(
        [
            f"{RUN} busybox sleep 1d",
            "V=VALUE docker exec -e V @ printenv V | docker exec -i @ tee -a /result",
        ]
    ),
    "two-terminals": Task(
        [
            f"{RUN} busybox sleep 1d",
            f"{WAIT} & sleep 1; docker exec @ sh -c 'echo VALUE > /go'; wait",
            "docker exec @ cp /late /result",
        ]
    ),
    "compose": Task(
        ["docker compose up -d"],
        {"compose.yaml": COMPOSE},
        {"compose.override.yaml": SERVICE.replace("VALUE", "wrong")},
    ),
    "manifests": Task(
        ["kubectl apply -f k8s"],
        {"k8s/a.yaml": CONFIG_MAP},
        {"k8s/b.yaml": CONFIG_MAP.replace("VALUE", "wrong")},
        HAS_SETTING,
        "kubectl delete -f k8s",
    ),
    "export": Task(
        [
            "kubectl create configmap @ --from-literal v=old",
            "kubectl get configmap @ -o FORMAT | sed s/old/VALUE/ > cm; kubectl replace -f cm",
        ],
        check=HAS_SETTING,
        undo="kubectl delete configmap @",
    ),
}


def task_of(seed):
    return random.Random(seed).choice(sorted(TASKS))


class MessyStudent(TerminalStudent):
    terminal = ""

    def play(self, seed):
        """Solve the seed's task."""
        self.random, self.name = random.Random(f"mess {seed}"), f"t{seed}"
        self.directory = self.path.parent / self.name
        self.directory.mkdir()
        task = TASKS[task_of(seed)]
        if self.random.random() < 0.25:  # a false start
            self.attempt(task, "wrong")
            self.enter(task.undo)
        self.attempt(task, "right")
        if self.random.random() < 0.5:
            self.save(task.drafts, "wrong")
        for name, text in task.files.items():
            habit = self.random.choice(["keep", "edit", "edit", "delete"])
            if habit == "edit":
                self.save({name: text}, "wrong")
            elif habit == "delete":
                (self.directory / name).unlink()
        if self.random.random() < 0.1:
            self.restart(machine=self.random.random() < 0.5)

    def save(self, files, value):
        for name, text in files.items():
            (self.directory / name).parent.mkdir(exist_ok=True)
            (self.directory / name).write_text(text.replace("VALUE", value).replace("@", self.name))

    def attempt(self, task, value):
        self.save(task.files, value)
        for line in task.lines:
            line = line.replace("VALUE", value)
            line = line.replace("FORMAT", self.random.choice(["json", "yaml"]))
            habit = self.random.choice(["none", "none", "typo", "pause", "cell", "overlap"])
            if habit == "typo":
                self.enter("docker strat @")
            elif habit == "pause":
                time.sleep(self.random.uniform(0.2, 1.5))
            # A cell is the student's own code, and reads the files as they are handed in.
            if habit == "cell" and not task.files and not set(line) & set("|&;"):
                self.add_cell(f"%{line}")
            elif habit == "overlap":
                terminal = threading.Thread(target=self.enter, args=(line,))
                terminal.start()
                time.sleep(self.random.uniform(0.2, 0.8))
                self.add_cell(f"%docker volume create @-{self.random.randrange(1000)}")
                terminal.join()
            else:
                self.enter(line)

    def enter(self, line):
        self.terminal = self.terminal or shell_setup(self.lab, is_real=self.is_real)
        type_script(self.terminal, line.replace("@", self.name), self.directory)

    def add_cell(self, source):
        cell = nbformat.v4.new_code_cell(source.replace("@", self.name))
        self.notebook.cells.insert(-1, cell)
        self.run(cell.id)

    def restart(self, *, machine):
        self.kernel.close()
        if machine:
            take_down(self.lab.paths)
            shutil.rmtree(self.lab.paths.run)
            self.terminal = ""
        self.kernel = open_notebook(self.path)
        self.run(self.notebook.cells[0].id)


def sitting(seeds, parent):
    """Play these seeds, and return each one's points from Check and from Hand in."""
    folder = parent / NAME
    folder.mkdir()
    (folder / "exercise.toml").write_text('images = ["busybox"]')
    checks = ["from labkit.checks import check, expect"]
    for seed in seeds:
        condition = TASKS[task_of(seed)].check.replace("@", f"t{seed}")
        verdict = f"expect(bool({condition}), expected='right', found='not', final=True)"
        checks.append(f"@check(title='t{seed}')\ndef t{seed}(world):\n    return {verdict}")
    (folder / "checks.py").write_text("\n".join(checks))
    cells = {"begin": f"%load_ext labkit\n%lab begin {NAME}", "check": "%check"}
    path = folder / f"{NAME}.ipynb"
    path.write_text(notebook_text([notebook_cell("code", *cell) for cell in cells.items()]))
    has_clients = bool(shutil.which("docker") and shutil.which("kubectl"))
    is_real = has_clients and random.Random(seeds[0]).random() < 0.3
    with contextlib.closing(MessyStudent(path, is_real=is_real)) as student:
        student.run(student.notebook.cells[0].id)
        for seed in seeds:
            student.play(seed)
        wait_until(lambda: student.check()["score"] == len(seeds), 10, every_s=2)
        checked = {check["name"]: check["score"] for check in student.check()["checks"]}
    began = time.monotonic()
    receipt = student.hand_in()
    print(f"Hand in took {time.monotonic() - began:.0f} s", receipt)
    replayed = {check["name"]: check["score"] for check in receipt["checks"]}
    return {seed: (checked[f"t{seed}"], replayed.get(f"t{seed}")) for seed in seeds}


def main(first, count):
    os.environ["LABKIT_LESSON_LABS"] = "on"
    seeds, differences = range(first, first + count), 0
    with temporary_lab():
        for start in range(0, count, SEEDS_PER_SITTING):
            with tempfile.TemporaryDirectory() as parent, contextlib.redirect_stdout(sys.stderr):
                marks = sitting(seeds[start : start + SEEDS_PER_SITTING], Path(parent))
            for seed, (checked, replayed) in marks.items():
                print(f"{seed} {task_of(seed)}: Check {checked}, Hand in {replayed}", flush=True)
                differences += checked != replayed
    print(f"Hand in equals Check for {count - differences} of {count} seeds")
    return int(differences > 0)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
