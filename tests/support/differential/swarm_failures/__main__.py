"""Run failures on a real Swarm and on the lab's, and compare what each node reports afterwards.

python -m tests.support.differential.swarm_failures [--seed N] [--only PATTERN]
    [--record | --recorded]
"""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

from tests.support.differential import recording
from tests.support.differential.engines import missing
from tests.support.differential.swarm_failures.agreement import RECORDED, aspects, reason_of
from tests.support.differential.swarm_failures.runner import Run
from tests.support.differential.swarm_failures.scenarios import Scenarios, recorded, seeded
from tests.support.differential.swarm_failures.swarms import DockerSwarm, LabSwarm


def play_all(
    make_swarm: Callable[[Path], DockerSwarm | LabSwarm], scenarios: Scenarios, jobs: int
) -> recording.Answers:
    """Run the scenarios side by side, each on a new swarm. Only their starts need much CPU."""
    starts = threading.Semaphore(2)

    def play(lines: list[str]) -> recording.Answers:
        with (
            tempfile.TemporaryDirectory(prefix="lk") as directory,
            closing(make_swarm(Path(directory))) as swarm,
        ):
            run = Run(swarm)
            with starts:
                run.set_up()
            return run.play(lines)

    with ThreadPoolExecutor(jobs) as pool:
        return dict(zip(scenarios, pool.map(play, scenarios.values()), strict=True))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--seed", type=int, help="run only new scenarios, from this seed on")
    source.add_argument("--record", action="store_true", help="store Docker's answers")
    source.add_argument("--recorded", action="store_true", help="use the stored answers")
    parser.add_argument("--count", type=int, default=8, help="the number of new scenarios")
    parser.add_argument("--only", default="", metavar="PATTERN", help="select scenarios by name")
    parser.add_argument("--jobs", type=int, default=8, help="the number of swarms at a time")
    parser.add_argument("--python", default=sys.executable, help="another installation of labkit")
    options = parser.parse_args()
    scenarios = recorded()
    if options.seed is not None:
        scenarios = seeded(range(options.seed, options.seed + options.count))
    scenarios = {name: lines for name, lines in scenarios.items() if re.search(options.only, name)}
    if not scenarios:
        parser.error(f"no scenario matches {options.only!r}")
    theirs = recording.read(RECORDED)
    if not options.recorded:
        if reason := missing():
            raise SystemExit(reason)
        theirs |= play_all(DockerSwarm, scenarios, options.jobs)
    if options.record:
        recording.write(RECORDED, theirs)
    ours = play_all(partial(LabSwarm, python=options.python), scenarios, options.jobs)
    expected = {name: aspects(theirs[name]) for name in scenarios}
    actual = {name: aspects(ours[name]) for name in scenarios}
    return int(recording.report("failures", expected, actual, reason_of) > 0)


if __name__ == "__main__":
    sys.exit(main())
