"""`labkit grade` beside `nbgrader autograde` on the same trivial notebooks, and its growth.

    python -m tests.bench.bench_grading [--count 100] [--only nbgrader,growth,handin]
    python -m tests.bench.bench_grading --only mixed [--count 6] [--against OTHER/bin/python]

Both grade one notebook at a time. `mixed` grades right and wrong answers to exercise 26 with the
default options, also with another installation. Prints seconds and ratios; asserts no time.
"""

from __future__ import annotations

import argparse
import csv
import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

NAME = "01-sum"
CHECKS = """
from labkit.lessons.checks.checks import check, expect

@check(title="the sum is right", points=1)
def total(world):
    return expect(world.answer("sum") == 5, expected=5, found=world.answer("sum"))
"""
RECORD = "from labkit import answer\nanswer('sum', total)\nassert total == 5"
SHIPPING = Path(__file__).parents[2] / "exercises/26-shipping"
ANSWERS = {
    "right": ("name: office", "name: office  # the only one"),
    "wrong-port": ("name: PORT", "name: LISTEN_PORT"),
    "wrong-name": ("metadata.namespace", "metadata.name"),
    "right-too": ("cpu: 20m", "cpu: 30m"),
    "no-limit": ("memory: 96Mi", "cpu: 1"),
    "one-replica": ("replicas: 2", "replicas: 1"),
}
"""The text of the solution that each kind of student has replaced, and its replacement."""


class Usage(NamedTuple):
    """Elapsed and CPU seconds, and the MiB of the largest process."""

    seconds: float
    cpu: float
    memory: float

    def __str__(self) -> str:
        return f"{self.seconds:7.1f} s, {self.cpu:7.1f} s of CPU, {self.memory:4.0f} MiB"


def cell(grade_id: str, source: str, **fields: Any) -> dict[str, Any]:
    defaults = {"grade": False, "locked": False, "solution": False, "task": False}
    metadata = {"nbgrader": {"grade_id": grade_id, "schema_version": 3, **defaults, **fields}}
    empty = {"outputs": [], "execution_count": None}
    return {"cell_type": "code", "id": grade_id, "metadata": metadata, "source": source, **empty}


def write_notebook(path: Path, code: str) -> None:
    cells = [
        cell("sum", code, solution=True),
        cell("test", RECORD, grade=True, locked=True, points=1),
    ]
    kernel = {"name": "python3", "language": "python", "display_name": "Python 3"}
    document = {"cells": cells, "metadata": {"kernelspec": kernel}, "nbformat": 4}
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({**document, "nbformat_minor": 5}))


def write_course(course: Path, count: int) -> None:
    """Write the exercise for both graders, and a class in which every fourth answer is wrong."""
    exercise = course / "exercises" / NAME
    write_notebook(exercise / f"{NAME}.ipynb", "# YOUR CODE HERE")
    write_notebook(exercise / "solution.ipynb", "total = 2 + 3")
    (exercise / "checks.py").write_text(CHECKS)
    (exercise / "exercise.toml").write_text("lab = false\n")
    write_notebook(course / "source" / NAME / f"{NAME}.ipynb", "total = 2 + 3")
    for number in range(count):
        code = f"total = {number} + {5 if number % 4 else 6} - {number}"
        write_notebook(course / "submitted" / f"s{number}" / NAME / f"{NAME}.ipynb", code)


def measure(course: Path, *command: object) -> Usage:
    """Run a command, and return what it and the processes that it waited for used."""
    environment = {**os.environ, "LABKIT_HOME": str(course / "home")}
    with tempfile.TemporaryFile() as log:
        start = time.monotonic()
        with subprocess.Popen(
            map(str, command), cwd=course, env=environment, stdout=log, stderr=log
        ) as process:
            _, status, usage = os.wait4(process.pid, 0)
        if status:
            log.seek(0)
            raise SystemExit(f"{command} failed:\n{log.read().decode()[-2000:]}")
    return Usage(time.monotonic() - start, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def points(path: Path) -> float:
    with path.open(newline="") as file:
        return sum(float(row["score"] or 0) for row in csv.DictReader(file))


def labkit(course: Path) -> Usage:
    command = [sys.executable, "-P", "-m", "labkit.cli", "grade", f"exercises/{NAME}"]
    return measure(course, *command, "--submissions", "submitted", "--out", "out", "--jobs", 1)


def beside_nbgrader(course: Path, count: int) -> None:
    if not (nbgrader := shutil.which("nbgrader")):
        print("nbgrader is not installed")
        return
    write_course(course, count)
    measure(course, nbgrader, "generate_assignment", NAME)
    ours = labkit(course)
    theirs = measure(course, nbgrader, "autograde", NAME)
    measure(course, nbgrader, "export")
    print(f"labkit grade        {ours}, {points(course / 'out/grades.csv'):g} points")
    print(f"nbgrader autograde  {theirs}, {points(course / 'grades.csv'):g} points")
    print(f"{count} submissions: labkit is {theirs.seconds / ours.seconds:.1f} times as fast")


def growth(parent: Path, count: int) -> None:
    for size in (count, 10 * count):
        write_course(course := parent / str(size), size)
        print(f"{size:5} submissions: {labkit(course)}")


def hand_in(course: Path, _count: int) -> None:
    """Print the best of three runs of `labkit handin`, and of the rehearsal that it contains."""
    write_course(course, 2)
    args = ["--exercise", f"exercises/{NAME}", f"submitted/s1/{NAME}/{NAME}.ipynb"]
    runs: dict[str, list[Usage]] = {"rehearse": [], "handin": []}
    for name in [*runs] * 3:
        runs[name].append(measure(course, sys.executable, "-P", "-m", "labkit.cli", name, *args))
    for name, usages in runs.items():
        print(f"labkit {name:12} {min(usages)}")
    print(f"handing in takes {min(runs['handin'])[0] / min(runs['rehearse'])[0]:.2f} times as long")


def write_mixed_class(folder: Path, count: int) -> None:
    solution = (SHIPPING / "solution.ipynb").read_text()
    for number, (kind, (old, new)) in zip(range(count), itertools.cycle(ANSWERS.items())):
        assert old in solution, old
        path = folder / f"{number}-{kind}/{SHIPPING.name}.ipynb"
        path.parent.mkdir(parents=True)
        path.write_text(solution.replace(old, new))


def grade_mixed_class(course: Path, python: str, out: str) -> tuple[Usage, list[str]]:
    command = [python, "-P", "-m", "labkit.cli", "grade", SHIPPING.name]  # its own edition
    usage = measure(course, *command, "--submissions", "submitted", "--out", out)
    print(f"{python}: {usage.seconds:.0f} s")
    with (course / out / "grades.csv").open(encoding="utf-8-sig", newline="") as file:
        rows = list(csv.DictReader(file))
    for row in rows:
        seconds = float(row["seconds"])
        ratio = seconds / float(rows[0]["seconds"])
        print(f"  {row['student']:16} {row['score']:>4} points, {seconds:4.0f} s, {ratio:.2f} x")
    return usage, [row["score"] for row in rows]


def mixed(course: Path, count: int, against: str | None) -> None:
    write_mixed_class(course / "submitted", count)
    usage, marks = grade_mixed_class(course, sys.executable, "out")
    if against:
        shutil.rmtree(course / "home")  # each prepares its own images
        other, other_marks = grade_mixed_class(course, against, "other")
        print(f"{usage.seconds / other.seconds:.2f} x the time; same marks: {marks == other_marks}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int)
    parser.add_argument("--against")
    parser.add_argument("--only", default="nbgrader,growth,handin")
    options = parser.parse_args()
    for name, run, count in (
        ("nbgrader", beside_nbgrader, 100),
        ("growth", growth, 100),
        ("handin", hand_in, 2),
        ("mixed", partial(mixed, against=options.against), len(ANSWERS)),
    ):
        if name in options.only.split(","):
            with tempfile.TemporaryDirectory(prefix="bench-grading-") as directory:
                os.chmod(directory, 0o711)  # sandboxes run under other IDs
                run(Path(directory), options.count or count)


if __name__ == "__main__":
    main()
