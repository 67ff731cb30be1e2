"""The scenes and their faults.

To add a drill, declare a `Variant` or a `task` here, with what the lab must offer under `needs`.
In tests/lab/practice/drills/drill_fakes.py, give a fault a plausible wrong repair. If it breaks the
requirement `PAGE`, give it a `report` that describes the symptom; otherwise, add a workaround that
only hides the symptom to `FAKES`. `make test TIER=slow ARGS="tests/lab/practice -k NAME"` proves
that the repair passes and the fakes fail.
"""

from __future__ import annotations

from dataclasses import replace

from labkit.practice.drills.catalog.compose import COMPOSE
from labkit.practice.drills.catalog.docker import DOCKER
from labkit.practice.drills.catalog.exam_tasks import EXAM_TASKS
from labkit.practice.drills.catalog.incidents import INCIDENTS
from labkit.practice.drills.catalog.kubernetes import KUBERNETES
from labkit.practice.drills.catalog.running_state import COMPOSE_FAULTS, DOCKER_FAULTS
from labkit.practice.drills.catalog.starters import STARTERS
from labkit.practice.drills.catalog.swarm import SWARM

__all__ = ["FAULTS", "INCIDENTS", "INCIDENT_OF", "SHOPS"]

SHOPS = (
    replace(DOCKER, variants=(*DOCKER.variants, *DOCKER_FAULTS)),
    replace(COMPOSE, variants=(*COMPOSE.variants, *COMPOSE_FAULTS)),
    SWARM,
    KUBERNETES,
)
FAULTS = {
    fault.name: (scene, fault)
    for scene in (*SHOPS, *EXAM_TASKS, *STARTERS)
    for fault in scene.variants
}
"""Each fault with its scene, by name. Learners' progress is stored under these names."""
INCIDENT_OF = {name: incident for incident in INCIDENTS.values() for name in incident.variants}
"""The incident of each variant, by the variant's name. No drill or exam draws these at random."""
