"""The whole check of the model solution, beside the same milestones one by one in labkit 0.11.0.

`python -m tests.bench.bench_milestones [PYTHON]` installs that release, unless PYTHON has it. Each
side has a home of its own, with the images already there. The times are wall times, because most
of a check is waiting.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.course.test_upgrade import clone_at, install

RELEASE = "e30b3214"
MILESTONES = (*range(1, 13), 14)  # the whole check does not push through the hook of 13
NEW_DISTURBANCES = ("outlasts_outage", "outlasts_hang")
CLUSTER_AREAS = ("Kubernetes", "Privileges", "Survival")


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

    def timed(self, *args):
        """Return the seconds and the process of a check of the project."""
        start = time.perf_counter()
        process = self.run("project", "check", *args, "--dir", self.project)
        return time.perf_counter() - start, process

    def prepare(self):
        """Write the last solution, and let a first check download or make the images."""
        self.run("project", "catch-up", 14, "--dir", self.project)
        solution = self.run("project", "solution", 14).stdout.decode()
        for part in solution.split("# ---- ")[1:]:
            name, _, text = part.partition("\n")
            (self.project / name).write_text(text)
        self.timed(9)


def main():
    with tempfile.TemporaryDirectory() as temporary:
        root = Path(temporary)
        python = sys.argv[1] if sys.argv[1:] else install(clone_at(RELEASE, root / "source"))
        before, now = Installation(python, root / "a"), Installation(sys.executable, root / "b")
        try:
            compare(before, now)
        finally:
            for installation in (before, now):
                installation.run("reset", "--force")


def one_by_one(installation, numbers):
    total = 0.0
    for number in numbers:
        seconds, process = installation.timed(number)
        remark = f"  exit status {process.returncode}" if process.returncode else ""
        print(f"milestone {number:2}, 0.11.0  {seconds:6.1f} s{remark}", flush=True)
        total += seconds
    return total


def whole_check(installation):
    """Return the seconds of the whole check, if it had lacked the new disturbances."""
    seconds, process = installation.timed("--json")
    results = json.loads(process.stdout)["results"]
    new = sum(item["seconds"] for item in results if item["name"] in NEW_DISTURBANCES)
    cluster = sum(item["seconds"] for item in results if item["area"] in CLUSTER_AREAS)
    # The other lab runs meanwhile. Without the new disturbances, it may be the last to end.
    other = sum(item["seconds"] for item in results) - cluster
    saved = min(new, max(cluster - other, 0))
    print(f"the whole check      {seconds:6.1f} s  exit status {process.returncode}")
    print(f"  in the cluster {cluster:.0f} s, of which new {new:.0f} s; beside it {other:.0f} s")
    return seconds - saved


def compare(before, now):
    for installation in (before, now):
        installation.prepare()
    # The whole check stands in the middle, so that a change of the machine's load meets both.
    old = one_by_one(before, MILESTONES[::2])
    new = whole_check(now)
    old += one_by_one(before, MILESTONES[1::2])
    print(f"0.11.0 {old:.0f} s, now {new:.0f} s without the new disturbances: {new / old:.2f}")


if __name__ == "__main__":
    main()
