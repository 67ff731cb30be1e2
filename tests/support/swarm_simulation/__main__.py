"""Run the Swarm simulation for many seeds in parallel; exit with 1 if any fails."""

from __future__ import annotations

import argparse
import os
import sys
from collections import Counter
from collections.abc import Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from tests.support.swarm_simulation.explore import Outcome, explore


def _outcomes(jobs: int, seeds: Iterable[int], run_seed: partial[Outcome]) -> Iterable[Outcome]:
    if jobs == 1:
        yield from map(run_seed, seeds)
        return
    with ProcessPoolExecutor(jobs) as pool:
        yield from pool.map(run_seed, seeds)


def main(argv: Sequence[str] | None = None) -> int:
    """Run the Swarm simulation and return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m tests.support.swarm_simulation")
    parser.add_argument(
        "--seeds", type=int, default=100, help="number of seeds to run (default 100)"
    )
    parser.add_argument("--from", dest="first", type=int, default=0, help="first seed (default 0)")
    parser.add_argument("--seconds", type=float, default=60.0, help="simulated seconds per seed")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="default: all cores")
    options = parser.parse_args(argv)
    seeds = range(options.first, options.first + options.seeds)
    outcomes: list[Outcome] = []
    for outcome in _outcomes(options.jobs, seeds, partial(explore, seconds=options.seconds)):
        outcomes.append(outcome)
        if outcome.failure is not None:
            print(f"seed {outcome.seed}: {outcome.failure}", flush=True)
    action_counts: Counter[str] = Counter()
    for outcome in outcomes:
        action_counts.update(outcome.deeds)
    print(
        f"{len(outcomes)} seeds, {sum(run.seconds for run in outcomes) / 3600:.2f} simulated "
        f"swarm-hours, {sum(run.revisions for run in outcomes):,} revisions, "
        f"{sum(run.tasks for run in outcomes):,} tasks"
    )
    print(
        ", ".join(
            f"{name.replace('_', ' ')} {count:,}" for name, count in action_counts.most_common()
        )
    )
    failed = [str(outcome.seed) for outcome in outcomes if outcome.failure is not None]
    print(f"failed seeds: {' '.join(failed)}" if failed else "no promise was broken")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
