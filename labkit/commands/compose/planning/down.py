"""The planner of `down`: stop dependents before their dependencies, then remove everything."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from labkit.commands.compose.planning.plan import (
    Container,
    Plan,
    Remove,
    RemoveImage,
    RemoveNetwork,
    RemoveVolume,
    Stop,
    topological_order,
)


def plan_down(
    containers: Sequence[Container],
    needs: Mapping[str, Iterable[str]],
    *,
    networks: Sequence[str] = (),
    volumes: Sequence[str] = (),
    images: Sequence[str] = (),
    anonymous_volumes: bool = False,
) -> Plan:
    """Return a plan that removes `containers`, then the named networks, volumes and images.

    `needs` maps each service to its dependencies.
    """
    plan = Plan()
    stops = stop_in_order(plan, containers, needs)
    removed = [
        plan.add(Remove(container, volumes=anonymous_volumes), [stops[container.id]])
        for container in containers
    ]
    for network in networks:
        plan.add(RemoveNetwork(network), removed)
    for volume in volumes:
        plan.add(RemoveVolume(volume), removed)
    for image in images:
        plan.add(RemoveImage(image), removed)
    return plan


def stop_in_order(
    plan: Plan, containers: Sequence[Container], needs: Mapping[str, Iterable[str]]
) -> dict[str, int]:
    """Add steps that stop `containers`, dependents first; return their indexes by container id."""
    by_service: dict[str, list[Container]] = {}
    for container in containers:
        by_service.setdefault(container.service, []).append(container)
    dependents: dict[str, list[str]] = {name: [] for name in by_service}
    for name, dependencies in needs.items():
        for dependency in dependencies:
            if dependency in dependents and name in by_service:
                dependents[dependency].append(name)
    stops: dict[str, int] = {}
    for name in topological_order(dependents):
        after = [
            stops[member.id] for dependent in dependents[name] for member in by_service[dependent]
        ]
        for container in by_service[name]:
            stops[container.id] = plan.add(Stop(container), after)
    return stops
