"""Run each application and weakness under `load --read`, in a lab of its own, and print the counts.

    python -m tests.lab.load.lost_writes [PATTERN] [--runs 3] [--keep DIRECTORY]

The runs of a case follow each other on the same data, so old writes must not hide a lost one.
"""

import argparse
import json
import os
import re
import sys
import time
from collections import Counter
from pathlib import Path

from tests.lab.conftest import private_lab
from tests.lab.load.lost_writes.cases import CASES
from tests.lab.load.lost_writes.deployment import deployed, labkit, start_cluster
from tests.lab.load.lost_writes.matrix import is_correct, load, score


def run_case(name, runs, keep):
    """Yield the score of each run of a case."""
    case = CASES[name]
    with private_lab() as lab:
        start_cluster(lab.env, case.application)
        with deployed(lab.env, name, case):
            for number in range(runs):
                if number and case.cause == "no-reconnect":
                    labkit(lab.env, "kubectl", "-n", name, "rollout", "restart", "deployment/api")
                    labkit(lab.env, "kubectl", "-n", name, "rollout", "status", "deployment/api")
                started = time.monotonic()
                result = load(lab.env, name, case)
                if keep:
                    timeline = lab.request("GET", f"/v1/loads/{result['id']}", lab=True)[1]
                    (keep / f"{name}-{result['id']}.json").write_text(json.dumps(timeline))
                outcome = score(lab.env, name, case, result)
                mark = "ok " if is_correct(case, outcome) else "BAD"
                print(
                    f"{mark} {name:27} {outcome.verdict:12} "
                    f"{outcome.lost:4} of {result['writes']['acknowledged']:4} lost, "
                    f"{outcome.wrongly_lost} wrongly  {time.monotonic() - started:3.0f} s  "
                    f"load {os.getloadavg()[0]:4.1f}  {' '.join(sorted(outcome.causes))}",
                    flush=True,
                )
                yield outcome


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("pattern", nargs="?", default="", help="select cases by name")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--keep", type=Path, help="store each run's JSON in this directory")
    options = parser.parse_args()
    names = [name for name in CASES if re.search(options.pattern, name)]
    if not names:
        parser.error(f"no case matches {options.pattern!r}")
    counts, is_all_correct = Counter(), True
    for name in names:
        case = CASES[name]
        for outcome in run_case(name, options.runs, options.keep):
            is_all_correct &= is_correct(case, outcome)
            found = "found with its cause" if is_correct(case, outcome) else "missed"
            counts[f"weak, {found}" if case.cause else f"sound, {outcome.verdict}"] += 1
            counts["writes called lost"] += outcome.lost
            counts["writes wrongly called lost"] += outcome.wrongly_lost
    for label, count in sorted(counts.items()):
        print(f"{count:6} {label}")
    return int(not is_all_correct)


if __name__ == "__main__":
    sys.exit(main())
