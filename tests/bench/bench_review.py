"""A click on the review page, by the size of the class.

    python -m tests.bench.bench_review [--students 30,300,1500]

Every student has code of their own, and a correction has lowered a third of the marks. A click is
the decision and the page that follows it. Prints seconds and their growth; asserts no time.
"""

import argparse
import random
import re
import statistics
import tempfile
import threading
import time
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from labkit.grading.reports.result import Result
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.publication import Publisher
from labkit.instructor.gradebook.record.facts import Checks, Replay, Upload
from labkit.instructor.gradebook.review_server import ReviewServer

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
    rng, facts = (
        random.Random(count),
        [Checks(exercise="07-volumes", title="Volumes", conditions="now")],
    )
    for number in range(count):
        last = result(f"student-{number}", rng.randrange(9), rng)
        before = replace(last, score=last.score + (number % 3 == 0))
        facts += [
            Upload(student=last.student, work="w"),
            Replay(work="w", result=before),
            Replay(work="w", result=last, cause="corrected"),
        ]
    GradeDirectory(out).add(*facts)


def measure(count):
    """Return the seconds to write all files, to open the page, and of a click with its CPU."""
    with tempfile.TemporaryDirectory() as folder:
        write_class(Path(folder), count)
        start = time.perf_counter()
        Publisher(GradeDirectory(Path(folder))).publish()
        published = time.perf_counter()
        with ReviewServer(GradeDirectory(Path(folder))) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            browser = build_opener(ProxyHandler({}))
            page = browser.open(server.url).read().decode()
            opened, clicks = time.perf_counter(), []
            for _ in range(CLICKS):
                case = re.search(r'type="hidden" name="case" value="(\w+)"', page)[1]
                form = urlencode({"case": case, "choice": "saved"}).encode()
                wall, cpu = time.perf_counter(), time.process_time()
                page = browser.open(f"{server.url}decide", form).read().decode()
                clicks.append((time.perf_counter() - wall, time.process_time() - cpu))
            server.shutdown()
    return published - start, opened - published, *map(statistics.median, zip(*clicks, strict=True))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--students", default="30,300,1500")
    first = None
    for count in map(int, parser.parse_args().students.split(",")):
        files, opening, click, cpu = measure(count)
        first = first or cpu
        print(
            f"{count:5} students: a click {click:.3f} s ({cpu:.3f} s of CPU, {cpu / first:.1f} × "
            f"the first), the first page {opening:.1f} s, all files {files:.1f} s"
        )


if __name__ == "__main__":
    main()
