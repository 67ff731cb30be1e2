"""Careless students solve exercises, and Check, Hand in and `labkit grade` must agree on each mark.

    python -m tests.support.learners.cohort 02 17 --seeds 1-5
    python -m tests.support.learners.cohort --students 200 --jobs 2 --out DIRECTORY

Without an exercise, it takes all. `--out` keeps each student's log, zip file and marks, and the
same command then resumes. The exit status is 1 unless every student has kept Check's mark.

The students of one exercise share a home with its images, and one run of `labkit grade`, whose
self-check costs as much as a student. That command has a home of its own, as an instructor does.
"""

import argparse
import csv
import json
import math
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
import zipfile
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, as_completed
from contextlib import ExitStack, closing, redirect_stdout, suppress
from dataclasses import asdict, dataclass, field
from itertools import count, islice
from pathlib import Path

from labkit.client.shutdown import remove_lab, take_down
from labkit.grading.handin.packing import collect_work
from labkit.grading.handin.secret_values import supplied_by
from labkit.grading.handin.transcript_packing import RecordedWork
from labkit.grading.submissions.receipt import RECEIPT_FILE
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.copy_seed import SEED_FILE
from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.records.course.seed_cell import DRAWN_SEEDS
from labkit.records.labs.labs import all_labs
from tests.course.conftest import ROOT, temporary_lab
from tests.support.plugins.uplink import own_network
from tests.support.seed import with_copy_seed

from .careless_student import CarelessStudent
from .model_answers import steps_of
from .workplace import Workplace

EXERCISES = sorted(path.parent.name for path in ROOT.glob("exercises/*/solution.ipynb"))


@dataclass
class Marks:
    """One student's three marks. A mark is None if it was not given."""

    exercise: str
    seed: int
    max: float | None = None
    check: float | None = None
    hand_in: float | None = None
    grade: float | None = None
    replayed: str = ""
    is_graded: bool = False
    error: str = ""
    habits: dict[str, int] = field(default_factory=dict)
    work_s: float = 0.0
    hand_in_s: float = 0.0

    @property
    def name(self):
        return f"{self.exercise}-seed-{self.seed}"

    @property
    def verdict(self):
        """The outcome. It is `higher` if a mistake has spoiled the lab, but not the notebook."""
        if self.error:
            return "ERROR"
        if self.hand_in is None or self.hand_in < self.check - 0.01:
            return "LOST"
        if self.grade is None or abs(self.grade - self.hand_in) > 0.01:
            return "GRADED DIFFERENTLY"
        return "higher" if self.hand_in > self.check + 0.01 else "same"

    @property
    def is_fair(self):
        return self.verdict in ("same", "higher")

    def describe(self, out):
        line = (
            f"{self.exercise} seed {self.seed}: {self.verdict}: Check {self.check} of {self.max}, "
            f"Hand in {self.hand_in}, grade {self.grade} "
            f"({self.replayed}; work {self.work_s:.0f} s, Hand in {self.hand_in_s:.0f} s)"
        )
        if self.is_fair:
            return line
        return (
            f"{line} {self.error}\n    habits: {', '.join(self.habits)}\n"
            f"    steps: {out / self.name}.log\n"
            f"    repeat: python -m {__spec__.name} {self.exercise} --seeds {self.seed}"
        )

    def save(self, out):
        (out / f"{self.name}.json").write_text(json.dumps(asdict(self)))

    def resumed(self, out):
        """Return what an earlier run has stored for this student, if anything."""
        path = out / f"{self.name}.json"
        return Marks(**json.loads(path.read_text())) if path.exists() else None


def take_exercise(marks, paths, out):
    """Let a student work in a new copy of the course, and leave their log and zip file in `out`."""
    name, started = marks.exercise, time.monotonic()
    copy_seed = random.Random(marks.name).choice(DRAWN_SEEDS)
    with (
        (out / f"{marks.name}.log").open("w", buffering=1) as log,
        redirect_stdout(log),
        tempfile.TemporaryDirectory(prefix="lks", dir="/tmp") as home,
    ):
        try:
            course = with_copy_seed(Path(home, "course"))
            (course / SEED_FILE).write_text(f"{copy_seed}\n")
            path = copy_course(course).folder / "exercises" / name / f"{name}.ipynb"
            with closing(Workplace(path, Path(home))) as workplace:
                steps = steps_of(ROOT / "exercises" / name, copy_seed)
                student = CarelessStudent(workplace, steps, marks.seed)
                report = student.solve()
                marks.check, marks.max = report["score"], report["max"]
                marks.habits, marks.work_s = dict(student.habits), time.monotonic() - started
                marks.hand_in = workplace.hand_in()
                marks.hand_in_s = time.monotonic() - started - marks.work_s
            archive = shutil.copy(path.with_suffix(".zip"), out / f"{marks.name}.zip")
            receipt = zipfile.Path(archive, f"{name}/{RECEIPT_FILE}")
            marks.replayed = json.loads(receipt.read_text())["replayed"]
            if marks.verdict == "LOST":
                (out / f"{marks.name}.ipynb").write_bytes(transcript_of(path, paths))
        except Exception as error:  # noqa: BLE001  # the other students still work
            traceback.print_exc(file=log)
            marks.error = repr(error)[:200]
        finally:
            for lab in all_labs(paths):
                take_down(lab.paths, remove_data=True)
                remove_lab(lab.paths)
    marks.save(out)


def transcript_of(path, paths):
    """Return the notebook that Hand in has tried, and which it packs only if that earns more."""
    exercise = Exercise.load(ROOT / "exercises" / path.stem)
    lab = next(lab.paths for lab in all_labs(paths) if lab.directory == path.parent)
    transcript = LessonTranscript(exercise.name, path.parent, lab)
    supplied = supplied_by(exercise, path.parent, lab)
    return RecordedWork(transcript, exercise, collect_work(path, exercise), supplied).notebook()[0]


def grade(name, students, out):
    """Run `labkit grade` on the students' files, and store the marks of its table."""
    with temporary_lab(), tempfile.TemporaryDirectory(prefix="lkg", dir="/tmp") as directory:
        submissions, grades = Path(directory, "submissions"), Path(directory, "grades")
        for marks in students:
            (submissions / f"student{marks.seed}").mkdir(parents=True)
            shutil.copy(out / f"{marks.name}.zip", submissions / f"student{marks.seed}/{name}.zip")
        command = [sys.executable, "-m", "labkit.cli", "grade", ROOT / "exercises" / name]
        command += ["--submissions", submissions, "--out", grades, "--jobs", "1"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, text=True, **pipes) as process:
            try:
                output = process.stdout.read()
            finally:
                process.terminate()  # when it is killed, it cannot stop its labs
                process.wait()
        rows = {}
        with (
            suppress(FileNotFoundError),
            (grades / "grades.csv").open(encoding="utf-8-sig") as file,
        ):
            rows = {row["student"]: row for row in csv.DictReader(file)}
        review = "".join(path.read_text() for path in grades.glob("needs-review.csv"))
    for marks in students:
        row = rows.get(f"student{marks.seed}", {})
        with (out / f"{marks.name}.log").open("a") as log:
            print("labkit grade", output, row, review, sep="\n", file=log)
        marks.grade, marks.is_graded = float(row["score"]) if row.get("score") else None, True
        marks.save(out)


def run_class(name, seeds, out, deadline=math.inf):
    """Return the marks of one exercise's students. None of them begins after the deadline."""
    new = [Marks(name, seed) for seed in seeds if not Marks(name, seed).resumed(out)]
    if new and time.time() < deadline:
        with temporary_lab() as paths:
            for marks in new:
                if time.time() < deadline:
                    take_exercise(marks, paths, out)
    students = list(filter(None, (Marks(name, seed).resumed(out) for seed in seeds)))
    if ungraded := [marks for marks in students if not marks.is_graded and not marks.error]:
        grade(name, ungraded, out)
    return students


def _run_class_in_worker(*args):
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the labs are still stopped
    # After `COMMAND &`, every descendant would ignore the students' Ctrl-C.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with ExitStack() as stack:
            with suppress(OSError):  # only root gets a network of its own
                stack.enter_context(own_network())
            return run_class(*args)
    except KeyboardInterrupt:
        os._exit(130)  # the pool would give this worker the next exercise


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("exercises", nargs="*", help="numbers or names")
    parser.add_argument("--seeds", default="1", help="a seed or a range, such as 1-5")
    parser.add_argument("--students", type=int, help="spread so many, from the first seed on")
    parser.add_argument("--jobs", type=int, default=1, help="how many exercises run in parallel")
    parser.add_argument("--minutes", type=float, default=math.inf, help="then start no student")
    parser.add_argument("--out", type=Path, help="the directory for logs and results")
    args = parser.parse_args()
    names = [n for prefix in args.exercises or [""] for n in EXERCISES if n.startswith(prefix)]
    if not names:
        parser.error(f"the exercises are: {' '.join(EXERCISES)}")
    first, _, last = args.seeds.partition("-")
    seeds = count(int(first)) if args.students else range(int(first), int(last or first) + 1)
    pairs = list(islice(((name, seed) for seed in seeds for name in names), args.students))
    out = (args.out or Path(tempfile.mkdtemp(prefix="labkit-cohort-"))).resolve()
    out.mkdir(parents=True, exist_ok=True)
    os.environ.setdefault("LABKIT_OFFLINE", "images")
    os.environ.setdefault("LABKIT_PREFETCH", "off")
    deadline, students = time.time() + args.minutes * 60, []
    with ProcessPoolExecutor(args.jobs) as pool:
        classes = [
            pool.submit(
                _run_class_in_worker, name, [s for n, s in pairs if n == name], out, deadline
            )
            for name in names
        ]
        for finished in as_completed(classes):
            for marks in finished.result():
                print(marks.describe(out), flush=True)
                students.append(marks)
    verdicts = Counter(marks.verdict for marks in students)
    fair_count = sum(marks.is_fair for marks in students)
    print(
        f"{fair_count} of {len(students)} students kept Check's mark "
        f"({', '.join(f'{number} {verdict}' for verdict, number in verdicts.most_common())}); "
        f"{len(pairs) - len(students)} have not begun. Results: {out}"
    )
    return int(fair_count < len(pairs))


if __name__ == "__main__":
    sys.exit(main())
