"""The scenarios and their faults. To add a fault, add one declaration to a scenario's module."""

from __future__ import annotations

from labkit.notebook.drills.catalog.compose import COMPOSE
from labkit.notebook.drills.catalog.docker import DOCKER
from labkit.notebook.drills.catalog.exam_tasks import EXAM_TASKS
from labkit.notebook.drills.catalog.kubernetes import KUBERNETES
from labkit.notebook.drills.catalog.swarm import SWARM

__all__ = ["FAULTS", "SCENARIOS"]

SCENARIOS = (DOCKER, COMPOSE, SWARM, KUBERNETES)
FAULTS = {
    fault.name: (scenario, fault)
    for scenario in (*SCENARIOS, *EXAM_TASKS)
    for fault in scenario.faults
}
"""Each fault with its scenario, by name. Learners' progress is stored under these names."""
