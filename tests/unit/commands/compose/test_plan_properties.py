"""Whatever there is and whatever is wanted: one plan leads there, also after a `kill -9`."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.commands.compose.planning.plan import Dependency, Resource, ServiceGoal
from labkit.commands.compose.planning.up import Goal, plan_up
from tests.unit.commands.compose.plan_world import World

pytestmark = pytest.mark.long

NAMES = ("a", "b", "c", "d")


@st.composite
def goals(draw: st.DrawFn) -> Goal:
    """Up to four services; each may depend on earlier ones, and live in the network of one."""
    networks = [
        Resource(key, f"shop_{key}", draw(st.sampled_from("12")))
        for key in draw(st.lists(st.sampled_from(["x", "y"]), unique=True))
    ]
    services: list[ServiceGoal] = []
    for name in draw(st.lists(st.sampled_from(NAMES), unique=True)):
        earlier = [service.name for service in services if service.name < name]
        owner = draw(st.sampled_from(["", "", *earlier]))
        needed = draw(st.lists(st.sampled_from(earlier), unique=True)) if earlier else []
        services.append(
            ServiceGoal(
                name,
                scale=draw(st.integers(1, 3)),
                config_hash=draw(st.sampled_from("12")),
                image=draw(st.sampled_from("12")),
                networks=() if owner else tuple(network.name for network in networks),
                depends_on={
                    dependency: Dependency(restart=draw(st.booleans())) for dependency in needed
                },
                joins_network_of=owner,
                pattern=f"shop-{name}-{{number}}",
            )
        )
    return Goal(services, networks)


def reach(world: World, goal: Goal, only: int | None = None) -> None:
    plan = plan_up(goal, world.state)
    for number, step in enumerate(plan):
        assert all(predecessor < number for predecessor in step.after), (
            "a step waits for a later one"
        )
    world.carry_out(plan, goal.services, goal.networks, only)


def check(world: World, goal: Goal) -> None:
    assert not plan_up(goal, world.state).steps, "the next plan should be empty"
    for service in goal.services:
        containers = [
            container
            for container in world.containers.values()
            if container.service == service.name
        ]
        assert len(containers) == service.scale
        assert all(item.state == "running" and not item.is_interim for item in containers)
        assert all(item.config_hash == service.config_hash for item in containers)


@given(goals(), goals())
def test_after_a_plan_the_next_one_is_empty(first: Goal, second: Goal) -> None:
    world = World()
    for goal in (first, second, first):
        reach(world, goal)
        check(world, goal)


@given(goals(), goals(), st.lists(st.integers(0, 12), max_size=3))
def test_up_after_a_kill_ends_where_an_undisturbed_one_would(
    first: Goal, second: Goal, cuts: list[int]
) -> None:
    world = World()
    reach(world, first)
    for cut in cuts:
        reach(world, second, cut)
    reach(world, second)
    check(world, second)


@given(goals(), st.lists(st.integers(0, 12), max_size=3))
def test_no_interruption_loses_a_containers_anonymous_volume(goal: Goal, cuts: list[int]) -> None:
    world = World()
    reach(world, goal)
    before = {name: container.mounts for name, container in world.containers.items()}
    changed = replace(
        goal, services=[replace(service, config_hash="3") for service in goal.services]
    )
    for cut in cuts:
        reach(world, changed, cut)
    reach(world, changed)
    assert {name: container.mounts for name, container in world.containers.items()} == before
