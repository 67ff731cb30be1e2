"""One imperfect learner takes the route `short` in one home, with its exercises and with drills.

    python -m tests.support.learners.imperfect_learner [--seed N] [--verbose] [ITEM...]

An item is chapter:NN, chapter:NN.P (up to that part), exercise:NN or drill:TOPIC. The seed decides
where the learner makes a typo, tries an answer first, uses a terminal or %%bash, skips a cell,
opens a second tab, restarts, or has the kernel or the lab killed. The exit status is 1 if anything
was refused or lost. As root, tests/tools/rootless/as_user.py runs this as an ordinary user.
"""

import argparse
import itertools
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from contextlib import closing
from pathlib import Path

from labkit.client import ensure_daemon
from labkit.instructor.authoring.course.walkthrough import CORRECT, SKIPPED
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.copy.learner_copy import choose_route, copy_course
from labkit.lessons.outline.lesson import without_opening_comment
from labkit.lessons.progress.store import parts_done
from labkit.practice.drills.drill import choose_drill
from labkit.records.course.course_config import load_course
from labkit.records.course.markup import BLANK, source_of
from tests.course.conftest import ROOT, clients, temporary_lab
from tests.support.exercises import solution_text
from tests.support.seed import with_copy_seed

from .kernel import Kernel
from .learner import Learner

REFUSAL = re.compile(
    r"cannot start, because|labkit left .* unchanged|Nothing was set up|not removed: "
    r"|starting state is built again|internal error"
)
ONLY_LOOKS = re.compile(r"%(docker (ps|images|history|\w+ ls)|kubectl (get|describe))[^\n>]*")
LABKIT = (sys.executable, "-m", "labkit.cli")


def open_notebook(path):
    """Start a kernel as JupyterLab does."""
    return Kernel(path.parent, {**os.environ, "JPY_SESSION_NAME": str(path)})


def as_script(source):
    """Return a cell as a shell script, or None if it needs the notebook."""
    code = re.sub(r"(?m)^(%+)compose", r"\1docker compose", re.sub(r"# Task .*\n", "", source))
    if re.search(r"(?<![{$])\{\w+\}", code):
        return None
    if match := re.fullmatch(r"%%((?:docker|kubectl) .*)\n((?s:.*))", code):
        return f"{match[1]} <<'END'\n{match[2]}\nEND"
    if match := re.fullmatch(r"%%writefile (.*?) && (.*)\n((?s:.*))", code):
        return f"tee {match[1]} <<'END'\n{match[3]}\nEND\n{match[2]}"
    if all(re.match(r"(%docker|%kubectl|!git) ", line) for line in code.splitlines()):
        return re.sub(r"(?m)^[%!]", "", code)
    return None


class ImperfectLearner(Learner):
    """A walk through one chapter, which must never need to start a part again."""

    def __init__(self, paths, folder, number, seed, log):
        super().__init__(paths, folder, number, seed, log=log)
        habits = [self.make_a_typo, self.try_first, self.use_a_terminal, self.use_bash]
        breaks = [self.restart, self.kill_kernel, self.open_tab, self.next_day, self.kill_lab]
        self.habits = itertools.cycle(self.random.sample(habits, len(habits)))
        self.breaks = itertools.cycle(self.random.sample(breaks, len(breaks)))
        self.other_tab = None

    def walk(self, last_part=None):
        self.kernel = open_notebook(self.notebook)
        try:
            self.run_opening()
            for part in self.lesson.parts[:last_part]:
                self.take_part(part)
            self.restart()
            shown = self.add_cell("%docker --context default volume ls -q")
            if "notes" not in shown.text.split():
                self.complain("the volume from an added cell is lost", shown)
        finally:
            for kernel in filter(None, (self.kernel, self.other_tab)):
                kernel.close()
        return self.problems

    def take_part(self, part):
        if part.number == 1 or self.random.random() < 0.7:
            self.start(part)
        if part.number == 1:
            self.add_cell("%docker volume create notes")
        steps = [step for step in self.lesson.steps if step.part == part.number]
        after_break = self.random.choice(steps)
        results = []
        for step in steps:
            if step is after_break:
                take_break = next(self.breaks)
                self.note(take_break.__name__)
                take_break()
            elif self.other_tab and self.random.random() < 0.2:
                self.note("switch tabs")
                self.kernel, self.other_tab = self.other_tab, self.kernel
            results.append(self.take_step(step))
        if SKIPPED not in results and part.id not in parts_done(self.lesson.number):
            self.problems.append(f"part {part.number} is not recorded as finished")

    def take_step(self, step):
        runs_in_any_lab = step.needs in ("", "lab", "builtin-control-plane", "kustomize")
        if step.task and runs_in_any_lab:
            return next(self.habits)(step)
        if step.gap and runs_in_any_lab:
            return self.random.choice([self.make_a_typo, self.try_first])(step)
        is_optional = ONLY_LOOKS.fullmatch(step.source) and not (step.keep or step.waits)
        if is_optional and self.random.random() < 0.5:
            return self.note(f"skip {step.id}")
        return self.do_step(step, with_mistakes=False)

    def run(self, source, cell_id, action, **options):
        shown = super().run(source, cell_id, action, **options)
        if refusal := REFUSAL.search(shown.text):
            self.complain(f"{cell_id}: {refusal[0]}", shown)
        return shown

    def add_cell(self, source):
        return self.run(source, self.new_id(), f"add {source[:60]!r}")

    # -- ways to answer --------------------------------------------------------------------------

    def answer(self, step, source):
        self.answers += 1
        shown = self.run(source, step.id, f"answer {step.id}")
        if CORRECT not in shown.text:
            self.complain("a right answer is refused", shown, step)

    def make_a_typo(self, step):
        self.answer_wrongly(step, self.random.choice(step.gap.wrong))
        shown = self.add_cell("%hint")
        if step.title not in shown.text:
            self.complain("the hint is not for the last attempt", shown, step)
        self.answer(step, step.source)

    def try_first(self, step):
        self.add_cell(without_opening_comment(step.source))
        self.answer(step, step.source)

    def use_bash(self, step):
        script = as_script(step.source)
        if script is None or step.shown != f"{step.caption}\n{BLANK}" or step.exit_status:
            self.try_first(step)
        else:
            self.answer(step, f"{step.caption}\n%%bash\n{script}")

    def use_a_terminal(self, step):
        script = as_script(step.source)
        if script is None:
            self.make_a_typo(step)
            return
        self.run(step.shown, step.id, f"solve {step.id} in a terminal")
        where = "import json, os; print(json.dumps([os.getcwd(), dict(os.environ)]))"
        directory, environment = json.loads(self.kernel.run(where, self.new_id()).text)
        for name in ("LABKIT_OWNER", "LABKIT_CHAPTER"):
            environment.pop(name, None)
        programs = [
            f'{name}() {{ "$0" -m labkit.cli {name} "$@"; }}' for name in ("docker", "kubectl")
        ]
        command = ["bash", "-c", "\n".join([*programs, script]), sys.executable]
        result = subprocess.run(
            command,
            cwd=directory,
            env=environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        self.log(result.stdout + result.stderr)
        shown = self.add_cell("%check")
        if CORRECT not in shown.text:
            self.complain("an answer in a terminal is refused", shown, step)

    # -- breaks ----------------------------------------------------------------------------------

    def restart(self):
        self.kernel.close()
        self.kernel = open_notebook(self.notebook)

    def kill_kernel(self):
        self.kernel.manager.signal_kernel(signal.SIGKILL)
        self.restart()

    def open_tab(self):
        self.kernel, self.other_tab = self.other_tab or open_notebook(self.notebook), self.kernel

    def next_day(self):
        self.restart()
        subprocess.run([*LABKIT, "down"], check=True, capture_output=True)

    def kill_lab(self):
        os.kill(json.loads(self.lab_paths().pid_file.read_text())["pid"], signal.SIGKILL)


class Route:
    """A course copy in one home. Each method takes an item, and returns its problems."""

    def __init__(self, paths, directory, seed, log=lambda text: None):
        self.paths, self.seed, self.log = paths, seed, log
        self.folder = copy_course(with_copy_seed(directory)).folder
        choose_route("short", self.folder)

    def take(self, item):
        kind, _, name = item.partition(":")
        before = self.own_objects()
        kinds = {"chapter": self.chapter, "exercise": self.exercise, "drill": self.drill}
        problems = kinds[kind](name)
        if self.own_objects() != before:
            problems.append(f"the learner's own lab has changed: {self.own_objects()}")
        return problems

    def own_objects(self):
        ensure_daemon(self.paths)
        with clients(self.paths) as (docker, lab):
            containers = docker.json("GET", "/containers/json", query={"all": "1"})
            volumes = docker.json("GET", "/volumes")["Volumes"]
            return containers, volumes, lab.json("GET", "/v1/inventory")

    def chapter(self, place):
        number, _, part = place.partition(".")
        learner = ImperfectLearner(
            self.paths, self.folder / "notebooks", number, self.seed, self.log
        )
        problems = learner.walk(int(part) if part else None)
        return [*problems, f"steps: {'; '.join(learner.actions)}"] if problems else []

    def run(self, kernel, source, cell_id):
        shown = kernel.run(source, cell_id)
        self.log(f"--- {source[:60]!r}\n{shown.text}")
        assert not shown.errors, shown.text
        assert not REFUSAL.search(shown.text), shown.text
        return shown

    def exercise(self, number):
        """Solve it with a typo, and with the chapter open in another tab."""
        [folder] = (self.folder / "exercises").glob(f"{number}-*")
        [chapter] = (self.folder / "notebooks").glob(f"{number}-*.ipynb")
        path = folder / f"{folder.name}.ipynb"
        cells = fill_in(path)
        answers = [cell for cell in cells if cell["metadata"]["nbgrader"]["solution"]]
        mistyped = random.Random(f"{number} {self.seed}").choice(answers)
        with closing(open_notebook(path)) as kernel, closing(open_notebook(chapter)) as tab:
            for cell in cells:
                if cell is mistyped:
                    self.run(kernel, "%docker stop helo", cell["id"])
                    self.run(tab, "%docker ps", "added")
                if source_of(cell) not in ("%check", "%handin"):
                    self.run(kernel, source_of(cell), cell["id"])
            kernel.manager.signal_kernel(signal.SIGKILL)
        with closing(open_notebook(path)) as kernel:
            shown = self.run(kernel, "%check", "added")
        [report] = [o["data"][MIME_TYPE] for o in shown.outputs if MIME_TYPE in o.get("data", {})]
        states = {check["state"] for check in report["checks"]}
        return [] if states <= {"passed", "ungradable"} else [shown.text]

    def drill(self, topic):
        """Start a drill in the playground, take a hint, and give up."""
        seed = self.seed  # a user's lab may have no cgroups
        while any(
            {"memory", "freezer"}.intersection(fault.needs)
            for fault in choose_drill(seed, topic, 0).faults
        ):
            seed += 1
        start = f"%lab drill {topic} --seed {seed}"
        with closing(open_notebook(self.folder / "playground.ipynb")) as kernel:
            sources = ("%load_ext labkit", start, "%hint", "%lab drill stop")
            text = "".join(self.run(kernel, source, "added").text for source in sources)
        return [] if "Report:" in text and "Hint" in text else [text]


def fill_in(path):
    """Save an exercise with the reference answers, and return its code cells."""
    solution = json.loads(solution_text(ROOT / "exercises" / path.stem))
    answers = {
        marks["grade_id"]: cell["source"]
        for cell in solution["cells"]
        if (marks := cell["metadata"].get("nbgrader", {})).get("solution")
    }
    document = json.loads(path.read_text("utf-8"))
    for cell in document["cells"]:
        cell["source"] = answers.get(cell["metadata"]["nbgrader"]["grade_id"], cell["source"])
    path.write_text(json.dumps(document))
    return [cell for cell in document["cells"] if cell["cell_type"] == "code"]


def short_route():
    course = load_course(ROOT)
    for number in course.routes["short"].chapters:
        yield f"chapter:{number}"
        if any(name.startswith(number) for name in course.exercises):
            yield f"exercise:{number}"
            if number in course.topics:
                yield f"drill:{course.topics[number]}"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("items", nargs="*", default=list(short_route()))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the labs are still stopped
    sys.stdout.reconfigure(line_buffering=True)
    failed = []
    with tempfile.TemporaryDirectory() as directory, temporary_lab() as paths:
        route = Route(paths, Path(directory), args.seed)
        if args.verbose:
            route.log = print
        for item in args.items:
            started = time.monotonic()
            try:
                problems = route.take(item)
            except Exception:  # noqa: BLE001  # the other items still run
                problems = [traceback.format_exc()]
            failed += [item] if problems else []
            result = f"{'FAILED' if problems else 'ok'} ({time.monotonic() - started:.0f} s)"
            print(f"== {item}: {result}", *problems, sep="\n")
    print(f"uid {os.getuid()}, seed {args.seed}, failed: {' '.join(failed) or 'none'}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
