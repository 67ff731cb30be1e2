"""`labkit grade` beside `nbgrader autograde` on the same trivial notebooks, and its growth.

    python -m tests.bench.bench_grading [--count 100] [--only nbgrader,growth,handin]
    python -m tests.bench.bench_grading --only mixed [--count 6] [--against OTHER/bin/python]
    python -m tests.bench.bench_grading --only replay [--exercises 09,12] [--against …]

Both grade one notebook at a time. `mixed` grades right and wrong answers to exercise 26 with the
default options, also with another installation. `replay` hands in each exercise's model solution,
and grades it as a class of one and of `--count`; their difference is one more replay. It needs
perf(1), which also counts the processes that end with their sandbox. Prints seconds and ratios;
asserts no time.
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
from concurrent.futures import ThreadPoolExecutor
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


class Installation:
    """A labkit with a home of its own, which counts the CPU time of its commands' process trees."""

    def __init__(self, python: str, directory: Path) -> None:
        self._python, self._directory = python, directory
        self._env = {**os.environ, "LABKIT_HOME": f"{directory}/home"}
        self._env["LABKIT_RUN"] = f"{directory}/run"
        where = self._output(python, "-P", "-c", "import labkit; print(labkit.__file__)")
        self._exercises = Path(where.strip()).parents[1] / "exercises"

    def _output(self, *command: object) -> str:
        self._directory.mkdir(exist_ok=True)
        argv = list(map(str, command))
        return subprocess.check_output(argv, cwd=self._directory, env=self._env, text=True)

    def labkit(self, *args: object) -> tuple[str, float]:
        """Return a command's output and CPU seconds."""
        counts = self._directory / "perf.csv"
        perf = ["perf", "stat", "-x,", "-e", "task-clock", "-o", counts]
        output = self._output(*perf, self._python, "-P", "-m", "labkit.cli", *args)
        return output, float(counts.read_text().splitlines()[-1].split(",")[0]) / 1000

    def _solution(self, number: str, directory: str) -> tuple[Path, Path]:
        exercise = next(self._exercises.glob(f"{number}*"))
        path = self._directory / directory / f"{exercise.name}.ipynb"
        path.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(exercise / "solution.ipynb", path)
        return exercise, path

    def prepare(self, number: str) -> None:
        """Fetch an exercise's images, and leave them as an earlier Hand in does."""
        exercise, path = self._solution(number, f"empty-{number}")
        notebook = json.loads(path.read_text())
        notebook["cells"].insert(0, {**cell("leave", "exit()"), "metadata": {}})
        path.write_text(json.dumps(notebook))
        self.labkit("rehearse", "--json", "--exercise", exercise, path)

    def hand_in(self, number: str) -> tuple[object, float]:
        """Return the mark and the CPU seconds of Hand in, with the lab stopped."""
        exercise, path = self._solution(number, f"student-{number}")
        output, cpu_s = self.labkit("handin", "--json", "--exercise", exercise, path)
        return json.loads(output)["score"], cpu_s

    def grade(self, number: str, count: int) -> tuple[object, float, float]:
        """Return a class's points, its CPU seconds, and the seconds until its first result."""
        name = f"class-{number}-{count}"
        for student in range(count):
            exercise, _ = self._solution(number, f"{name}/s{student}")
        out, start = self._directory / f"{name}-out", time.time()
        _, cpu_s = self.labkit("grade", exercise, "--submissions", name, "--out", out)
        first_s = min(path.stat().st_mtime for path in out.glob("notebooks/*.ipynb")) - start
        return points(out / "grades.csv") / count, cpu_s, first_s


def _replay_figures(side: Installation, number: str, count: int) -> tuple[object, dict[str, float]]:
    side.prepare(number)
    mark, hand_in_cpu_s = side.hand_in(number)
    _, one_cpu_s, _ = side.grade(number, 1)
    class_mark, class_cpu_s, first_s = side.grade(number, count)
    return (mark, class_mark), {
        "Hand in, CPU": hand_in_cpu_s,
        "a class of 1, CPU": one_cpu_s,
        f"a class of {count}, CPU": class_cpu_s,
        "one more replay, CPU": (class_cpu_s - one_cpu_s) / (count - 1),
        "the first result, elapsed": first_s,
    }


def replay(course: Path, count: int, against: str | None, exercises: str) -> None:
    pythons = filter(None, (sys.executable, against))
    sides = [Installation(python, course / str(n)) for n, python in enumerate(pythons)]
    every = sorted(path.parent.name for path in SHIPPING.parent.glob("*/solution.ipynb"))
    for number in exercises.split(",") if exercises else every:
        with ThreadPoolExecutor() as pool:  # at once, so that both meet the same other load
            outcomes = list(pool.map(partial(_replay_figures, number=number, count=count), sides))
        print(f"exercise {number}; marks: {[marks for marks, _ in outcomes]}")
        for title in outcomes[0][1]:
            seconds, *other = (figures[title] for _, figures in outcomes)
            compared = f"{other[0]:8.1f} s {seconds / other[0]:6.2f} x" if other else ""
            print(f"  {title:28}{seconds:8.1f} s{compared}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int)
    parser.add_argument("--against")
    parser.add_argument("--exercises", default="", help="the numbers for `replay`; by default, all")
    parser.add_argument("--only", default="nbgrader,growth,handin")
    options = parser.parse_args()
    for name, run, count in (
        ("nbgrader", beside_nbgrader, 100),
        ("growth", growth, 100),
        ("handin", hand_in, 2),
        ("mixed", partial(mixed, against=options.against), len(ANSWERS)),
        ("replay", partial(replay, against=options.against, exercises=options.exercises), 3),
    ):
        if name in options.only.split(","):
            with tempfile.TemporaryDirectory(prefix="bench-grading-") as directory:
                os.chmod(directory, 0o711)  # sandboxes run under other IDs
                run(Path(directory), options.count or count)


if __name__ == "__main__":
    main()
