"""Run chapters, reference solutions, rehearsals and drills as this user, and print a table.

    python -m tests.rootless.course [ITEM...]

An item is chapter:NN, solution:NN, rehearsal:NN, drill or containers. The last two may be followed
by a colon and an expression of `pytest -k`. Without items, everything runs. An item may be skipped
only for a stated reason; the exit status is 1 if any fails.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from labkit.host.isolation.cgroups import find_layout

ROOT = Path(__file__).resolve().parents[2]
PYTEST = (sys.executable, "-m", "pytest", "-q", "-rsf", "-p", "no:cacheprovider")
SKIP = re.compile(r"→ Skipped: (.*)|^SKIPPED \S+ \S+ (.*)", re.MULTILINE)


def run(*argv, cwd=ROOT):
    return subprocess.run(argv, cwd=cwd, capture_output=True, text=True, check=False)


def outcome(process):
    """Return whether a process succeeded, with the reasons for its skips or its last output."""
    if process.returncode:
        return False, (process.stdout + process.stderr)[-6000:]
    reasons = dict.fromkeys("".join(groups) for groups in SKIP.findall(process.stdout))
    return True, f"skips: {' '.join(reasons)}" if reasons else "whole"


def chapter(number):
    return outcome(run(sys.executable, "-m", "tests.notebooks.learner", number, "--brief", "-v"))


def solution(number):
    tests = "tests/notebooks/test_chapters_and_exercises.py"
    return outcome(run(*PYTEST, tests, "-k", f"solution_runs_in_an_ordinary and {number}-"))


def drill(expression):
    return outcome(run(*PYTEST, "tests/wire/test_drills.py", "-k", expression))


def containers(expression):
    return outcome(run(*PYTEST, "tests/rootless/test_containers.py", "-k", expression))


def rehearsal(number):
    (source,) = ROOT.glob(f"exercises/{number}-*")
    with tempfile.TemporaryDirectory() as directory:
        folder = Path(directory, source.name)
        folder.mkdir()
        shutil.copyfile(source / "solution.ipynb", folder / f"{source.name}.ipynb")
        process = run(sys.executable, "-m", "labkit.cli", "rehearse", "--json", cwd=folder)
    if process.returncode:
        return outcome(process)
    report = json.loads(process.stdout)
    if report["score"] is None and report["reason"].startswith("this machine cannot enforce"):
        return True, f"no mark: {report['reason']}"
    if report["score"] != report["max"]:
        return False, process.stdout[-6000:]
    return True, f"{report['score']:g} of {report['max']:g}"


KINDS = {kind.__name__: kind for kind in (chapter, solution, rehearsal, drill, containers)}


def all_items():
    numbers = sorted(path.name[:2] for path in ROOT.glob("notebooks/[0-9]*.ipynb"))
    kinds = ("chapter", "solution", "rehearsal")
    return [*(f"{kind}:{n}" for n in numbers for kind in kinds), "drill", "containers"]


def main(items):
    if os.geteuid() == 0:
        return "Run this as an ordinary user; as root, `make test-rootless` provides one."
    print(f"uid {os.getuid()}, cgroups: {find_layout().kind}\n")
    print("| item | result | seconds |\n|---|---|--:|", flush=True)
    failures = 0
    for item in items or all_items():
        kind, _, argument = item.partition(":")
        start = time.monotonic()
        passed, text = KINDS[kind](argument)
        failures += not passed
        seconds = time.monotonic() - start
        print(f"| {item} | {text if passed else 'FAILED'} | {seconds:.0f} |", flush=True)
        if not passed:
            print(text, file=sys.stderr, flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
