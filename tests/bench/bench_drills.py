"""The time until a drill is ready, by topic, once the image and the cluster are there.

    python -m tests.bench.bench_drills [--seeds 2] [TOPIC ...]

The target is five seconds. Prints a table, and fails only if a drill leaves something behind.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import time
from contextlib import closing
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from labkit.client.selection import Selection
from labkit.lessons.progress.store import TOPICS
from labkit.practice.drills.drill import Drill, choose_drill
from labkit.practice.drills.runner import Runner
from tests.lab.conftest import private_lab


def time_until_ready(drill: Drill, parent: Path) -> float:
    """Build and remove a drill, and return the seconds that a learner would have waited."""
    with closing(Runner(drill, parent, Selection.from_environment())) as runner:
        runner.run("docker pull -q busybox")
        runner.ensure_unused()  # starts the cluster
        started = time.perf_counter()
        try:
            runner.ensure_unused()
            runner.build()
            elapsed_s = time.perf_counter() - started
        finally:
            runner.remove()
        runner.ensure_unused()  # raises Conflict if anything is left
    return elapsed_s


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=2, help="drills per topic")
    parser.add_argument("topics", nargs="*", default=TOPICS, metavar="TOPIC")
    options = parser.parse_args()
    with private_lab(LABKIT_OFFLINE="images") as lab:
        os.environ.update(lab.env)
        print(f"{'topic':11} {'median s':>8} {'max s':>6}  slowest drill")
        for topic in options.topics:
            drills = [choose_drill(seed, topic) for seed in range(options.seeds)]
            times = {drill: time_until_ready(drill, lab.folder) for drill in drills}
            slowest = max(times, key=times.__getitem__)
            median_s, names = statistics.median(times.values()), ", ".join(slowest.names)
            print(f"{topic:11} {median_s:8.1f} {times[slowest]:6.1f}  {names}", flush=True)


if __name__ == "__main__":
    main()
