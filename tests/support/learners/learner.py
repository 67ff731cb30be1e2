"""A simulated learner, who works through a copy of a chapter in a real kernel as people do.

    python -m tests.support.learners.learner NN [--seed N] [--part P] [--plain] [--verbose]

The answers come from the checks file. A seed decides their order, and when the learner
adds a cell, reruns or skips one, interrupts, restarts the kernel or stops the lab.
With --plain, every listed answer is given in order and nothing else happens.
After each task's model answer, the learner uses the shops that run.
"""

import argparse
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client import ensure_daemon
from labkit.instructor.authoring.course.walkthrough import (
    CORRECT,
    NOT_YET,
    RESULT,
    SKIPPED,
    Walkthrough,
)
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.progress.store import parts_done
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.labs.labs import is_enabled, lab_of
from tests.course.conftest import ROOT, clients, temporary_lab

from .kernel import Kernel
from .shops import use_shops, world_of

MODULE = "tests.support.learners.learner"
OWN_NAME = "learners-own"
CLUSTER_STATE = (
    "get pods,endpointslices,persistentvolumeclaims -o wide",
    "get events --field-selector type=Warning",
)


class Learner(Walkthrough):
    """One walk through a chapter. `problems` collects everything that the tutor did wrong."""

    only_model_answers = False

    def __init__(self, paths, folder, number, seed=0, *, plain=False, thorough=True, log=None):
        """Unless `thorough`, one wrong answer per chapter is given, there is one accident, and
        the cells below "Finished" are skipped."""
        self.paths, self.folder, self.seed = paths, folder, seed
        self.plain, self.thorough = plain, thorough
        self.random = random.Random(f"{number} {seed}")
        [self.notebook] = folder.glob(f"{number}-*.ipynb")
        super().__init__(load_lesson(number), self.notebook)
        self.log = log or (lambda text: None)
        self.actions = []
        self.kernel = self.own_volume = None

    def walk(self, *numbers):
        """Work through the chapter or these parts, and return the problems."""
        parts = [part for part in self.lesson.parts if part.number in numbers or not any(numbers)]
        eventful = parts if self.thorough else [self.random.choice(parts)]
        self.kernel = Kernel(self.folder)
        try:
            self.run_opening()
            for part in parts:
                self.walk_part(part, is_eventful=part in eventful, is_first=part is parts[0])
        finally:
            self.kernel.close()
        self.remove_own_volume()
        return self.problems

    def lab_paths(self):
        """Return the directories of the lab in which the chapter runs."""
        owner = f"chapter:{self.lesson.number}"
        return (
            lab_of(owner, self.folder, LabPaths.from_environment()).paths
            if is_enabled()
            else self.paths
        )

    def report(self):
        """Describe the problems, with the seed and the steps that led to them."""
        options = "--plain" if self.plain else f"--seed {self.seed}"
        options += "" if self.thorough else " --brief"
        return "\n\n".join(
            [
                *self.problems,
                f"steps: {'; '.join(self.actions)}",
                f"to repeat: python -m {MODULE} {self.lesson.number} {options}",
            ]
        )

    def complain(self, problem, shown, step=None):
        """Record the cluster's state too, because the lab is temporary."""
        super().complain(problem, shown, step)
        kubeconfig = self.lab_paths().kubeconfig
        if not kubeconfig.exists():
            return
        kubectl = [sys.executable, "-m", "labkit.cli", "kubectl"]
        for query in CLUSTER_STATE:
            command = [*kubectl, "--kubeconfig", kubeconfig, *query.split()]
            result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
            self.problems[-1] += f"\n$ kubectl {query}\n{result.stdout}{result.stderr}"

    # -- the learner's own objects ---------------------------------------------------------------

    def create_own_volume(self):
        """Create a volume in the learner's own lab, from a cell that they add to the chapter."""
        ensure_daemon(self.paths)
        source = f"%docker -H unix://{self.paths.docker_socket} volume create {OWN_NAME}"
        self.run(source, self.new_id(), "create a volume")
        with clients(self.paths) as (docker, _):
            self.own_volume = docker.json("GET", f"/volumes/{OWN_NAME}")

    def remove_own_volume(self):
        ensure_daemon(self.paths)
        with clients(self.paths) as (docker, _):
            if self.own_volume in (docker.json("GET", "/volumes")["Volumes"] or ()):
                docker.request("DELETE", f"/volumes/{OWN_NAME}")
            elif self.own_volume is not None:
                self.problems.append("the learner's own volume was removed or changed")

    # -- parts -----------------------------------------------------------------------------------

    def walk_part(self, part, *, is_eventful, is_first):
        steps = [step for step in self.lesson.steps if step.part == part.number]
        has_accidents = is_eventful and not self.plain
        if has_accidents and self.thorough and not is_first:
            self.take_a_break()
        if not self.start(part):
            return
        if is_first:
            self.create_own_volume()
        if has_accidents:
            self.stumble(steps[: self.random.randint(1, min(len(steps) - 1, 4) or 1)])
            shown = self.run("%lab again", self.new_id(), "start the part again")
            if not re.search(rf"Part {part.number}( of \d+)?: ", shown.text):
                self.complain(f"part {part.number} does not start again", shown)
                return
        skipped = False
        is_hurried = not (self.plain or self.thorough) and part is not self.lesson.parts[-1]
        for index, step in enumerate(steps):
            is_finished = part.id in parts_done(self.lesson.number)
            if is_hurried and is_finished and not any(later.gap for later in steps[index:]):
                self.note(f"go on to the next part without {step.id}")
                break
            skipped |= self.do_step(step, with_mistakes=is_eventful) == SKIPPED and bool(step.task)
        if not skipped and part.id not in parts_done(self.lesson.number):
            self.problems.append(f"part {part.number} is not recorded as finished")

    def take_a_break(self):
        kind = self.random.choice(["none", "restart", "down", "down and restart"])
        if "down" in kind:
            self.note("labkit down")
            command = [sys.executable, "-m", "labkit.cli", "down"]
            subprocess.run(command, check=True, cwd=ROOT, capture_output=True)
        if "restart" in kind:
            self.note("restart the kernel")
            self.kernel.close()
            self.kernel = Kernel(self.folder)

    def stumble(self, steps):
        """Run the first steps of a part, with an accident at the last, and one step after it."""
        *earlier, last = steps
        for step in earlier:
            self.do_step(step, with_mistakes=False)
        kind = self.random.choice(["rerun", "skip", "interrupt"])
        if kind == "rerun":
            self.do_step(last, with_mistakes=False)
            self.run_off_the_path(last, "rerun")
        elif kind == "interrupt":
            self.run_off_the_path(last, kind, interrupt_after_s=self.random.uniform(0.1, 1))
        else:
            self.note(f"skip {last.id}")
            following = self.lesson.steps[self.lesson.steps.index(last) + 1]
            if following.part == last.part:
                # It may wait for what the skipped cell creates, and people do not sit that out.
                self.run_off_the_path(following, "run", interrupt_after_s=10)

    def run_off_the_path(self, step, action, **options):
        """Run a step that may fail. Whatever happens, the tutor must not teach a falsehood."""
        shown = self.run(step.source, step.id, f"{action} {step.id}", **options)
        result = RESULT.search(shown.text)
        if result and result[1] != step.expected:
            self.complain(f"{step.id}: the right prediction is marked wrong", shown)
        is_explained = step.explanation and step.explanation in shown.text
        if is_explained and ((step.question and not result) or self.is_broken(shown)):
            self.complain(f"{step.id}: a broken experiment is explained", shown)

    # -- steps -----------------------------------------------------------------------------------

    def answers_to(self, gap):
        if self.only_model_answers:
            return (), [gap.text]
        wrong, right = super().answers_to(gap)
        if not self.plain:
            if self.thorough:
                right = self.random.sample(right, len(right))
            else:
                right = [self.random.choice(right)]
            wrong = self.random.sample(wrong, len(wrong) if self.thorough else min(len(wrong), 1))
            self.add_own_cell(next(step for step in self.lesson.steps if step.gap is gap))
        return wrong, right

    def add_own_cell(self, step):
        """Run a cell of the learner's that resembles a gap but does nothing, three times."""
        label = f"{step.caption}\n" if step.caption else ""
        source = f"{label}_ = {step.source!r}"
        cell_id = self.new_id()
        for _ in range(3):
            shown = self.run(source, cell_id, "")
            if shown.errors or any(text in shown.text for text in (CORRECT, NOT_YET, "solution")):
                self.complain(f"a cell of the learner's is taken for {step.id}", shown)

    # -- the kernel ------------------------------------------------------------------------------

    def run(self, source, cell_id, action, **options):
        if action:
            self.note(action)
        started = time.monotonic()
        shown = self.kernel.run(source, cell_id, **options)
        if action:
            self.log(f"{shown.text.rstrip()}\n[{time.monotonic() - started:.1f} s]")
        # A learner's own Python error has a traceback, but labkit's code has no place in it.
        for name, lines in shown.errors:
            if re.search(r"(?m)^File .*/labkit/", lines) and name != "KeyboardInterrupt":
                self.complain(f"{cell_id}: a traceback through labkit", shown)
        # An interrupt can arrive in any of IPython's callbacks, such as matplotlib's.
        is_interrupt = {name for name, _ in shown.errors} == {"KeyboardInterrupt"}
        if "internal error" in shown.text or (
            "Error in callback" in shown.text and not is_interrupt
        ):
            self.complain(f"{cell_id}: an internal error", shown)
        if shown.payloads and any(entry["source"] == "set_next_input" for entry in shown.payloads):
            self.complain(f"{cell_id}: the cell is overwritten", shown)
        return shown

    def new_id(self):
        return str(uuid.UUID(int=self.random.getrandbits(128)))

    def note(self, action):
        self.actions.append(action)
        self.log(f"--- {action}")


class Customer(Learner):
    """A learner who also uses the shops that each task's model answer leaves."""

    def expect_success(self, step, shown, typed=""):
        result = super().expect_success(step, shown, typed)
        if step.task and typed == step.gap.text and result != SKIPPED:
            task = step.task
            for name, problem in use_shops(world_of(self.lab_paths()), task).items():
                self.note(f"use the shop {name}")
                if problem:
                    self.problems.append(f"PROBLEM {task} leaves the shop {name}: {problem}")
        return result


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chapter")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--part", type=int)
    parser.add_argument("--plain", action="store_true", help="every answer, and no accidents")
    parser.add_argument("--brief", action="store_true", help="mistakes in one part only")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is still stopped
    with temporary_lab() as paths, tempfile.TemporaryDirectory() as directory:
        folder = copy_course(Path(directory)).folder / "notebooks"
        learner = Customer(
            paths,
            folder,
            args.chapter.zfill(2),
            args.seed,
            plain=args.plain,
            thorough=not args.brief,
            log=(lambda text: print(text, flush=True)) if args.verbose else None,
        )
        try:
            learner.walk(args.part)
        finally:
            if learner.problems:
                print(learner.report())
    print(f"{len(learner.problems)} problems, {learner.answers} answers")
    return 1 if learner.problems else 0


if __name__ == "__main__":
    sys.exit(main())
