"""Work through a chapter once on the real tools, and compare each outcome with the chapter's.

python -m tests.support.online python -m tests.support.real_tools {docker,kubernetes} NN [--verbose]
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.walkthrough import SKIPPED, Walkthrough
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.support.differential.engines import ROOT, docker_engine
from tests.support.online.control import is_behind_mock
from tests.support.real_tools.targets import (
    DOCKER,
    KUBERNETES,
    START_CLUSTER,
    is_lab_only,
    missing,
    parts_on,
)

NOT_RUN = "NOT RUN"
REAL_CLIENTS = {DOCKER: "use_docker", KUBERNETES: "use_kubectl"}
# A command, and what only the real server answers.
PROOF = {
    DOCKER: ("%docker info -f '{{.DriverStatus}}'", "io.containerd.snapshotter"),
    KUBERNETES: ("%lab kube status", "Control plane: upstream"),
}


class RealWalk(Walkthrough):
    """One pass with the chapter's own answers. A prediction without an outcome is a problem."""

    def __init__(self, number, target, folder, kernel, *, verbose):
        [notebook] = folder.glob(f"{number}-*.ipynb")
        super().__init__(load_lesson(number), notebook)
        self.target, self.kernel, self.verbose = target, kernel, verbose
        self.parts = parts_on(self.lesson, target)
        self.predictions = 0

    def use_real_clients(self):
        shown = self.kernel.run(
            f"import sys; sys.path.insert(0, {str(ROOT)!r})\n"
            f"from tests.support.real_tools import clients; clients.{REAL_CLIENTS[self.target]}()"
        )
        assert not shown.errors, shown.text

    def walk(self):
        self.run_opening()
        for part in self.parts:
            if not self.start(part):
                return
            if self.target == KUBERNETES and part is self.parts[0]:
                # The cluster keeps this control plane when the chapter starts it again.
                self.run(f"{START_CLUSTER} --upstream", "added", "start the control plane")
            for step in self.lesson.steps:
                if step.part == part.number:
                    self.compare(step)
            command, answer = PROOF[self.target]
            shown = self.run(command, "added", "")
            if answer not in shown.text:
                self.complain(f"part {part.number} has left the real server", shown)

    def compare(self, step):
        shown = self.run(step.source, step.id, f"{step.part}: {step.id}")
        if self.expect_success(step, shown, step.gap.text if step.gap else "") != SKIPPED:
            self.predictions += bool(step.question)
            self.answers += bool(step.gap)
        elif not is_lab_only(step, self.target):
            print(f"{NOT_RUN} {step.title} {shown.text.strip()}")

    def run(self, source, cell_id, action):
        started = time.monotonic()
        shown = super().run(source, cell_id, action)
        if self.verbose and action:
            seconds = time.monotonic() - started
            print(f"--- {action} [{seconds:.1f} s]\n{source}\n>>>\n{shown.text}", flush=True)
        return shown


@contextmanager
def real_engine(directory):
    """Yield the variables that select a new Docker Engine, without the user's credentials."""
    config = directory / ".docker"
    config.mkdir()
    users_config = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    (config / "cli-plugins").symlink_to(users_config / "cli-plugins")
    with docker_engine(directory, own_network=False, bridge=True) as engine:
        try:
            yield {"DOCKER_HOST": f"unix://{engine.socket}", "DOCKER_CONFIG": str(config)}
        finally:  # otherwise dockerd waits for those that ignore SIGTERM
            engine.docker("rm", "-f", *engine.docker("ps", "-aq").out.split())


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("target", choices=(DOCKER, KUBERNETES))
    parser.add_argument("chapter")
    parser.add_argument("--own-clients", action="store_true", help="keep labkit's clients")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    args = parser.parse_args()
    if not is_behind_mock():
        parser.error(
            "run it under `python -m tests.support.online`: dockerd changes its network's rules"
        )
    if reason := missing(args.target):
        parser.error(reason)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that dockerd is still stopped
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lk")))
        folder = copy_course(directory / "course").folder / "notebooks"
        environment = {**os.environ, "HOME": str(directory), "KUBECONFIG": "", "DOCKER_CONFIG": ""}
        environment.pop("DOCKER_CONTEXT", None)
        if args.target == DOCKER:
            environment |= stack.enter_context(real_engine(directory))
            environment["LABKIT_LESSON_ENGINE"] = "inherit"
        kernel = stack.enter_context(closing(Kernel(folder, environment)))
        walk = RealWalk(args.chapter, args.target, folder, kernel, verbose=args.verbose)
        stack.callback(lambda: print(*walk.problems, sep="\n\n"))
        if not args.own_clients:
            walk.use_real_clients()
        walk.walk()
    print(
        f"{len(walk.parts)} parts, {walk.predictions} predictions, {walk.answers} answers, "
        f"{walk.skipped} cells skipped, {len(walk.problems)} problems"
    )
    return 1 if walk.problems else 0


if __name__ == "__main__":
    sys.exit(main())
