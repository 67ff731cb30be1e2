"""Opening a directory of grades, and a decision, by the size of the class.

    python -m tests.bench.bench_review [--students 30,300,1500]

Every student is on Moodle's worksheet and has code of their own, and a correction has lowered a
third of the marks. Opening is all that the first page needs: the record, every mark, and the cases.
Prints seconds of CPU, and ratios within this run; asserts no time.
"""

import argparse
import random
import statistics
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from multiprocessing import get_context
from pathlib import Path

from labkit.grading.reports.result import Result
from labkit.grading.submissions.origin import Origin
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.lms.roster import parse_roster
from labkit.instructor.gradebook.operations.cases import decide, open_cases, options
from labkit.instructor.gradebook.operations.outcome import undo
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.record.facts import Checks, Replay, Upload
from labkit.instructor.gradebook.sheet_intake import sheet_facts

CLICKS = 9
WORDS = "run volume network exec logs inspect stop build -d -v -p --rm --name | ( ) = [ ] :"


def result(student, score, rng):
    loss = {"expected": "a volume", "found": "none", "look": "docker volume ls"}
    checks = [
        {"name": f"c{n}", "title": f"check {n}", "max": 1, "hidden": False, "problem": ""}
        | {"score": int(n < score), "state": "passed" if n < score else "failed"}
        | {"losses": [] if n < score else [loss]}
        for n in range(10)
    ]
    code = "\n".join("%docker " + " ".join(rng.choices(WORDS.split(), k=10)) for _ in range(30))
    fields = {"report": {"checks": checks}, "code": code, "conditions": "now"}
    return Result(
        student=student,
        exercise="07-volumes",
        status="partial",
        reason="",
        score=score,
        max=10,
        attempt="1 of 1",
        seconds=1,
        fingerprint="f",
        **fields,
    )


def write_class(out, count):
    rng = random.Random(count)
    facts = [Checks(exercise="07-volumes", title="Volumes", conditions="now")]
    rows = [
        "Identifier,Full name,Email address,Status,Grade,Maximum grade,Last modified (submission)"
    ]
    for number in range(1, count + 1):
        origin = Origin("moodle", str(number), f"Student No{number}")
        last = result(f"{origin.name}_{number}", rng.randrange(9), rng)
        before = replace(last, score=last.score + (number % 3 == 0))
        facts += [
            Upload(student=last.student, work="w", origin=origin),
            Replay(work="w", result=before),
            Replay(work="w", result=last, cause="corrected"),
        ]
        rows.append(
            f"Participant {number},{origin.name},{number}@example.edu,Submitted for grading,,10.00,"
            f'"Tuesday, 3 November 2026, {number // 60 % 24}:{number % 60:02}"'
        )
    directory = GradeDirectory(out)
    directory.add(*facts)
    sheet = parse_roster("\n".join(rows).encode(), "worksheet.csv")
    with directory.reading() as state:
        directory.add(*sheet_facts(sheet, state.newest, directory.record, is_with_download=True))


def open_and_decide(out):
    """Return the seconds to open the grades, and those of a decision with the next case."""
    start = time.process_time()
    directory = GradeDirectory(out)
    cases = open_cases(directory)
    opening, clicks = time.process_time() - start, []
    for _ in range(CLICKS):
        start = time.process_time()
        undo(directory, decide(directory, [cases[0].key], "saved").undo)
        options(directory, open_cases(directory)[0])
        clicks.append((time.process_time() - start) / 2)
    return opening, statistics.median(clicks)


def in_new_process(out):
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(open_and_decide, out).result()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--students", default="30,300,1500")
    first = None
    for count in map(int, parser.parse_args().students.split(",")):
        with tempfile.TemporaryDirectory() as folder:
            write_class(Path(folder), count)
            comparing, _ = in_new_process(Path(folder))
            Publisher(GradeDirectory(Path(folder))).publish()  # as every grading run does
            opening, click = in_new_process(Path(folder))
        first = first or click
        print(
            f"{count:5} students: opening {opening:.2f} s, {comparing / opening:.1f} × as fast as "
            f"comparing the class again; a decision {click:.3f} s, {click / first:.1f} × the first"
        )


if __name__ == "__main__":
    main()
