"""Swarm's orchestration logic, without I/O, like SwarmKit's manager.

The orchestrator creates tasks, the allocator assigns ports and addresses, the scheduler picks
nodes, and the dispatcher computes each node's assignments. The heartbeat monitor, constraint
enforcer and task reaper clean up. `objects` defines the stored records and `states` the task
lifecycle. An object's `spec` is JSON in the format of Docker's API.
"""

from __future__ import annotations

from labkit.cluster.control import Controller


def controllers() -> dict[str, Controller]:
    """Return new instances of all Swarm controllers, for a leader's WorkQueue."""
    from labkit.cluster.swarm.allocator import Allocator
    from labkit.cluster.swarm.constraint_enforcer import ConstraintEnforcer
    from labkit.cluster.swarm.heartbeat import Heartbeat
    from labkit.cluster.swarm.orchestrator import Orchestrator
    from labkit.cluster.swarm.scheduler import Scheduler
    from labkit.cluster.swarm.task_reaper import TaskReaper

    return {
        "orchestrator": Orchestrator(),
        "allocator": Allocator(),
        "scheduler": Scheduler(),
        "enforcer": ConstraintEnforcer(),
        "heartbeat": Heartbeat(),
        "reaper": TaskReaper(),
    }
