"""What `up` decides, step by step."""

from __future__ import annotations

from dataclasses import replace

from labkit.commands.compose.planning.down import plan_down
from labkit.commands.compose.planning.plan import (
    COMPLETED,
    HEALTHY,
    READY,
    Container,
    Create,
    CreateNetwork,
    CreateVolume,
    Dependency,
    Plan,
    Remove,
    RemoveNetwork,
    Rename,
    Resource,
    ServiceGoal,
    Start,
    State,
    Stop,
    Wait,
    topological_order,
)
from labkit.commands.compose.planning.up import Goal, plan_up
from tests.unit.commands.compose.plan_world import World

NET = Resource("default", "shop_default", "n1")
DB = ServiceGoal("db", config_hash="d1", networks=("shop_default",), pattern="shop-db-{number}")
WEB = ServiceGoal(
    "web",
    config_hash="w1",
    networks=("shop_default",),
    depends_on={"db": Dependency()},
    pattern="shop-web-{number}",
)


def reached(*goals: ServiceGoal) -> World:
    """A world in which these services run."""
    world = World()
    plan = plan_up(Goal(goals, [NET]), world.state)
    world.carry_out(plan, goals, [NET])
    return world


def kinds(plan: Plan) -> list[str]:
    return [type(action).__name__ for action in plan.actions]


def before(plan: Plan, number: int) -> set[int]:
    """All steps that are over when this one begins."""
    reachable: set[int] = set()
    making = plan.making if plan.making is not None else len(plan)
    left = [*plan.steps[number].after, *(range(making) if number >= making else ())]
    while left:
        current = left.pop()
        if current not in reachable:
            reachable.add(current)
            left += plan.steps[current].after
    return reachable


def test_the_first_up_creates_networks_volumes_and_containers_before_starting() -> None:
    plan = plan_up(Goal([WEB, DB], [NET], [Resource("data", "shop_data")]), State())
    assert plan.actions == [
        CreateNetwork("default", "shop_default"),
        CreateVolume("data", "shop_data"),
        Create("db", 1, "shop-db-1"),
        Create("web", 1, "shop-web-1"),
        Start("db", "shop-db-1"),
        Start("web", "shop-web-1"),
    ]
    assert before(plan, 4) == {0, 1, 2, 3}, "nothing starts before everything is made"
    assert 4 in before(plan, 5)


def test_a_second_up_has_nothing_to_do() -> None:
    assert not plan_up(Goal([DB, WEB], [NET]), reached(DB, WEB).state).steps


def test_only_a_changed_service_is_recreated_and_keeps_its_volumes() -> None:
    world = reached(DB, WEB)
    old = world.containers["shop-web-1"]
    changed = replace(WEB, config_hash="w2")
    plan = plan_up(Goal([DB, changed], [NET]), world.state)
    assert kinds(plan) == ["Create", "Stop", "Remove", "Rename", "Start"]
    assert plan.actions[0] == Create("web", 1, f"{old.id[:12]}_shop-web-1", instead_of=old)
    world.carry_out(plan, [DB, changed], [NET])
    assert world.containers["shop-web-1"].mounts == old.mounts


def test_another_image_replaces_a_container_too() -> None:
    world = reached(replace(DB, image="sha256:1"))
    assert "Create" in kinds(plan_up(Goal([replace(DB, image="sha256:2")], [NET]), world.state))


def test_no_recreate_keeps_outdated_containers() -> None:
    world = reached(DB)
    desired = replace(DB, config_hash="d2", recreate="never")
    assert not plan_up(Goal([desired], [NET]), world.state).steps


def test_scaling_down_removes_outdated_and_highest_numbered_containers() -> None:
    world = reached(replace(DB, scale=3))
    world.containers["shop-db-1"] = replace(world.containers["shop-db-1"], config_hash="old")
    plan = plan_up(Goal([replace(DB, scale=1)], [NET]), world.state)
    gone = [action.container.name for action in plan.actions if isinstance(action, Remove)]
    assert sorted(gone) == ["shop-db-1", "shop-db-3"]


def test_scaling_up_continues_the_container_numbering() -> None:
    plan = plan_up(Goal([replace(DB, scale=3)], [NET]), reached(DB).state)
    assert [action.name for action in plan.actions if isinstance(action, Create)] == [
        "shop-db-2",
        "shop-db-3",
    ]


def test_a_service_waits_until_the_other_is_healthy_or_has_done_its_work() -> None:
    for condition in (HEALTHY, COMPLETED):
        web = replace(WEB, depends_on={"db": Dependency(condition)})
        plan = plan_up(Goal([DB, web], [NET]), State())
        waiting = plan.actions.index(Wait("db", condition, ("shop-db-1",)))
        assert plan.actions.index(Start("db", "shop-db-1")) in before(plan, waiting)
        assert waiting in before(plan, plan.actions.index(Start("web", "shop-web-1")))


def test_independent_services_do_not_wait() -> None:
    web = replace(WEB, depends_on={"db": Dependency(HEALTHY)})
    alone = ServiceGoal("alone", pattern="shop-alone-{number}")
    plan = plan_up(Goal([DB, web, alone], [NET]), State())
    waiting = plan.actions.index(Wait("db", HEALTHY, ("shop-db-1",)))
    assert waiting not in before(plan, plan.actions.index(Start("alone", "shop-alone-1")))


def test_wait_ends_the_plan_when_everything_is_ready() -> None:
    plan = plan_up(Goal([DB, WEB], [NET], wait=True), reached(DB, WEB).state)
    assert plan.actions == [Wait("db", READY, ("shop-db-1",)), Wait("web", READY, ("shop-web-1",))]


def test_wait_expects_a_job_that_others_depend_on_to_complete() -> None:
    web = replace(WEB, depends_on={"db": Dependency(COMPLETED)})
    plan = plan_up(Goal([DB, web], [NET], wait=True), State())
    waits = {
        (action.service, action.condition) for action in plan.actions if isinstance(action, Wait)
    }
    assert waits == {("db", COMPLETED), ("web", READY)}


def test_a_changed_network_is_recreated_with_its_containers() -> None:
    world = reached(DB, WEB)
    changed = replace(NET, config_hash="n2")
    plan = plan_up(Goal([DB, WEB], [changed]), world.state)
    removed = plan.actions.index(RemoveNetwork("shop_default"))
    stops = {number for number, action in enumerate(plan.actions) if isinstance(action, Stop)}
    assert stops <= before(plan, removed)
    world.carry_out(plan, [DB, WEB], [changed])
    assert not plan_up(Goal([DB, WEB], [changed]), world.state).steps


def test_containers_sharing_a_replaced_network_namespace_are_replaced() -> None:
    side = ServiceGoal("side", joins_network_of="db", pattern="shop-side-{number}")
    world = reached(DB, side)
    changed = replace(DB, config_hash="d2")
    plan = plan_up(Goal([changed, side], [NET]), world.state)
    assert {action.service for action in plan.actions if isinstance(action, Create)} == {
        "db",
        "side",
    }
    world.carry_out(plan, [changed, side], [NET])
    assert not plan_up(Goal([changed, side], [NET]), world.state).steps


def test_a_dependency_may_ask_for_a_restart() -> None:
    web = replace(WEB, depends_on={"db": Dependency(restart=True)})
    world = reached(DB, web)
    changed = replace(DB, config_hash="d2")
    plan = plan_up(Goal([changed, web], [NET]), world.state)
    assert Stop(world.containers["shop-web-1"]) in plan.actions
    assert plan.actions[-1] == Start("web", "shop-web-1")


def test_up_starts_stopped_containers_and_unpauses_paused_ones() -> None:
    world = reached(DB, WEB)
    world.containers["shop-db-1"] = replace(world.containers["shop-db-1"], state="exited")
    world.containers["shop-web-1"] = replace(world.containers["shop-web-1"], state="paused")
    plan = plan_up(Goal([DB, WEB], [NET]), world.state)
    assert plan.actions == [Start("db", "shop-db-1"), Start("web", "shop-web-1", is_paused=True)]


def test_an_interrupted_recreation_is_cleaned_up_or_completed() -> None:
    old = Container(
        "a" * 64, "shop-db-1", "db", 1, config_hash="d1", networks={"shop_default": "1"}
    )
    interim = replace(
        old, id="b" * 64, name=f"{'a' * 12}_shop-db-1", state="created", is_interim=True
    )
    existing = {"shop_default": ("1", "n1")}
    both = plan_up(Goal([DB], [NET]), State((old, interim), existing))
    assert both.actions == [Remove(interim, quietly=True)]
    alone = plan_up(Goal([DB], [NET]), State((interim,), existing))
    assert alone.actions == [Rename(interim.name, "shop-db-1"), Start("db", "shop-db-1")]


def test_down_stops_dependents_first_and_removes_networks_last() -> None:
    world = reached(DB, WEB)
    containers = world.state.containers
    plan = plan_down(
        containers, {"web": ["db"], "db": []}, networks=["shop_default"], volumes=["shop_data"]
    )
    db, web = (
        plan.actions.index(Stop(world.containers[name])) for name in ("shop-db-1", "shop-web-1")
    )
    assert web in before(plan, db)
    last = plan.actions.index(RemoveNetwork("shop_default"))
    assert before(plan, last) == set(range(4))


def test_topological_order_puts_dependencies_first_and_tolerates_cycles() -> None:
    assert topological_order({"web": ["api"], "api": ["db"], "db": []}) == ["db", "api", "web"]
    assert sorted(topological_order({"a": ["b"], "b": ["a"]})) == ["a", "b"]


def test_plan_size_grows_linearly_with_the_number_of_services() -> None:
    def edges(count: int) -> int:
        needs = {f"s{n}": {f"s{n - 1}": Dependency(HEALTHY)} if n else {} for n in range(count)}
        goals = [ServiceGoal(name, depends_on=depends) for name, depends in needs.items()]
        return sum(len(step.after) for step in plan_up(Goal(goals, [NET], wait=True), State()))

    assert edges(200) < 2.2 * edges(100)
