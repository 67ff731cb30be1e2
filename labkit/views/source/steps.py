"""The table of steps in steps.toml, and the stages of the builds that their code gives away."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from labkit.base.output.listing import join_names
from labkit.records.course.check_scores import latest_scores

BUILD_STAGES: dict[str, dict[str, float]] = {
    "build-runtime": {
        "pull": 1, "layers": 2, "root": 2, "namespaces": 1, "cgroups": 1, "network": 2,
        "exit_status": 1,
    },
    "build-raft": {
        "timeouts": 1, "votes": 1, "terms": 1, "heartbeats": 1, "replication": 2, "commits": 1.5,
        "log_comparison": 1.5, "commit_rule": 1,
    },
    "build-scheduler": {
        "binds": 1, "filters": 1.5, "fits": 1.5, "scores": 1, "queues": 1, "reconciles": 1,
        "survives": 1.5, "reports": 1.5,
    },
}  # fmt: skip
"""The check of each stage and its points, in the order of the stages."""


class SourceStep(NamedTuple):
    """One thing that the engine does, and the function that does it."""

    name: str
    topic: str
    summary: str
    file: str
    function: str
    upstream: str
    spoils: Mapping[str, Sequence[int]]


def _read_steps() -> dict[str, SourceStep]:
    steps = {}
    topics = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8"))
    for topic, rows in topics.items():
        for name, row in rows.items():
            file, _, function = row["function"].partition(":")
            upstream, spoils = row.get("upstream", ""), row.get("spoils", {})
            steps[name] = SourceStep(name, topic, row["summary"], file, function, upstream, spoils)
    return steps


STEPS = _read_steps()


def spoiler_warning(step: SourceStep) -> str:
    """Return which stages the step gives away that the learner has not passed, or "" if none."""
    for build, stages in step.spoils.items():
        scores, checks = latest_scores(build), list(BUILD_STAGES[build].items())
        open_stages = []
        for stage in stages:
            check, points = checks[stage - 1]
            if (scores.get(check) or 0) < points:
                open_stages.append(str(stage))
        if open_stages:
            noun = "stages" if len(open_stages) > 1 else "stage"
            return f"gives away {noun} {join_names(open_stages)} of the exercise {build}"
    return ""
