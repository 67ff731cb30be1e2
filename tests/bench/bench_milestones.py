"""The check of ten milestones of the model solution, beside release 0.10.0.

The two installations take turns, so that both meet the same load. Each has a home of its own, with
the images already there. Each milestone's files are written just before its check.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.course.test_upgrade import clone_at, install

RELEASE = "c52f745f"
MILESTONES = (1, 2, 3, 4, 5, 7, 8, 10, 11, 12)


class Installation:
    def __init__(self, python, folder):
        self.python, self.project = python, folder / "project"
        self.folder = folder  # in the clone, a passed milestone would become the clone's progress
        folder.mkdir()
        directories = {"LABKIT_HOME": str(folder / "home"), "LABKIT_RUN": str(folder / "run")}
        self.environment = os.environ | directories
        self.environment.pop("PYTHONDONTWRITEBYTECODE", None)  # only the clone would lack bytecode

    def run(self, *args):
        command = [self.python, "-P", "-m", "labkit.cli", *map(str, args)]
        return subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, check=False
        )

    def check(self, number, project=None):
        """Return the seconds and the exit status of a check."""
        if project is None:
            project = self.project
            self.run("project", "catch-up", number + 1, "--dir", project)
        start = time.perf_counter()
        status = self.run("project", "check", number, "--dir", project).returncode
        return time.perf_counter() - start, status


def main():
    with tempfile.TemporaryDirectory() as temporary:
        root = Path(temporary)
        before = Installation(install(clone_at(RELEASE, root / "source")), root / "a")
        now = Installation(sys.executable, root / "b")
        try:
            compare(before, now)
        finally:
            for installation in (before, now):
                installation.run("reset", "--force")


def compare(before, now):
    for installation in (before, now):  # the first use downloads or makes the images
        other = installation.project.with_name("other")
        installation.run("project", "catch-up", 5, "--dir", other)
        (other / "requirements.txt").write_text("flask")  # its build must not help the later ones
        installation.check(4, other)
    totals = [0.0, 0.0]
    print("milestone  0.10.0, s  now, s  ratio")
    for number in MILESTONES:
        (old, old_status), (new, new_status) = before.check(number), now.check(number)
        remark = f"  exit status {old_status} and {new_status}" if old_status or new_status else ""
        print(f"{number:9}  {old:9.1f}  {new:6.1f}  {new / old:5.2f}{remark}", flush=True)
        totals = [totals[0] + old, totals[1] + new]
    print(f"      all  {totals[0]:9.1f}  {totals[1]:6.1f}  {totals[1] / totals[0]:5.2f}")
    for installation in (before, now):
        (installation.project / "k8s/web.yaml").write_text("kind: [")
    (old, _), (new, _) = (item.check(7, item.project) for item in (before, now))
    print(f"  refusal  {old:9.1f}  {new:6.1f}  {new / old:5.2f}")


if __name__ == "__main__":
    main()
