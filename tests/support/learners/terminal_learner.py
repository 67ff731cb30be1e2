"""A learner who solves a chapter's tasks in its terminal, and then presses Check."""

import shutil

from labkit.base.lab.paths import LabPaths
from labkit.instructor.authoring.course.walkthrough import CORRECT, SKIPPED
from labkit.records.labs.labs import lab_of

from .imperfect_learner import as_script
from .learner import Learner
from .terminal_student import shell_setup, type_script

_NEEDS_OUTPUT = "this step is about what its cell prints"


class TerminalLearner(Learner):
    def do_step(self, step, *, with_mistakes):
        script = as_script(step.source) if step.task else None
        if script is None:
            return super().do_step(step, with_mistakes=with_mistakes)
        shown = self.run(step.shown, step.id, f"answer {step.id} in a terminal")
        if SKIPPED in shown.text:
            return self.expect_success(step, shown)
        lab = lab_of(f"chapter:{self.lesson.number}", self.folder, LabPaths.from_environment())
        setup = shell_setup(lab, is_real=bool(shutil.which("docker")))
        directory = self.kernel.run("import os; print(os.getcwd())", self.new_id()).text.strip()
        type_script(setup, script, directory)
        shown = self.run("%check", self.new_id(), "check")
        if _NEEDS_OUTPUT in shown.text:  # a terminal's output is not recorded
            return super().do_step(step, with_mistakes=with_mistakes)
        if CORRECT not in shown.text:
            self.complain("an answer in a terminal is refused", shown, step)
        return None
