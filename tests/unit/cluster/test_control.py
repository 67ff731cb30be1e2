"""The shared control loop: a view with indexes, a queue of keys, and a world that is bad to it."""

from __future__ import annotations

from typing import ClassVar

import pytest

from labkit.cluster.control import Outcome, Update, View, WorkQueue, Write, merged
from labkit.cluster.control.controller import NEW
from tests.support.simulation import simulate

SEEDS = range(60)


def owner_of(task):
    return [task["owner"]]


class Replicas:
    """As many tasks as the service wants; a slot is a name, so deciding twice makes one task."""

    indexes: ClassVar = {"task": {"owner": owner_of}}

    def keys(self, view, update):
        observed = update.now or update.before
        return [f"service/{observed.value['owner']}" if "owner" in observed.value else observed.key]

    def reconcile(self, view, key, now):
        name = key.partition("/")[2]
        service = view.value(key)
        tasks = view.by("task", "owner", name)
        desired = service["replicas"] if service else 0
        slots = {task.value["slot"] for task in tasks}
        free = (slot for slot in range(1, desired + 1) if slot not in slots)
        writes = [
            Write(f"task/{name}.{slot}", {"owner": name, "slot": slot, "state": "new"}, NEW)
            for slot in free
        ]
        return writes + [
            Write(task.key, None, task.revision) for task in tasks if task.value["slot"] > desired
        ]


class Node:
    """A hollow node: every new task runs."""

    indexes: ClassVar = {}

    def keys(self, view, update):
        return [update.key] if update.key.startswith("task/") else []

    def reconcile(self, view, key, now):
        task = view.value(key)
        return [Write(key, {"state": "running"})] if task and task["state"] == "new" else []


class Careless(Replicas):
    """Its tasks are named after who made them: what is decided twice is made twice."""

    def __init__(self, name):
        self.name = name

    def reconcile(self, view, key, now):
        writes = super().reconcile(view, key, now)
        return [w._replace(key=f"{w.key}-{self.name}") if w.based_on == NEW else w for w in writes]


def service(replicas):
    def act(view):
        stored = view.get("service/web")
        return [Write("service/web", {"replicas": replicas}, stored.revision if stored else NEW)]

    return act


def no_slot_twice(view):
    slots = [(t.value["owner"], t.value["slot"]) for t in view.every("task")]
    assert len(slots) == len(set(slots)), f"a slot is given twice: {slots}"


def run_seed(seed, make=lambda name: Replicas()):
    """Two managers: one that was told to stop goes on until it notices."""
    managers = {name: lambda name=name: {"replicas": make(name)} for name in ("old", "new")}
    return simulate(
        {**managers, "node": lambda: {"node": Node()}},
        seed,
        events=[(0.0, service(3)), (4.0, service(10)), (8.0, service(2))],
        checks=[no_slot_twice],
        seconds=5,
    )


@pytest.mark.parametrize("seed", SEEDS)
def test_replicas_converge_to_the_desired_count_under_faults(seed):
    world = run_seed(seed)
    assert [t.key for t in world.truth.every("task")] == ["task/web.1", "task/web.2"]
    assert all(t.value["state"] == "running" for t in world.truth.every("task"))


def test_the_same_seed_gives_the_same_history():
    assert run_seed(5).history == run_seed(5).history
    assert run_seed(5).history != run_seed(6).history


def test_the_simulation_detects_a_controller_that_allocates_twice():
    with pytest.raises(AssertionError, match="given twice"):
        all(run_seed(seed, Careless) for seed in SEEDS)


def test_a_key_is_not_reconciled_again_until_the_cache_has_its_write():
    view = View()
    driver = WorkQueue(view, {"replicas": Replicas()})
    driver.on_update(view.put("service/web", {"replicas": 1}, 1))
    (decision,) = driver.decide(0.0)
    assert [w.key for w in decision.writes] == ["task/web.1"]
    driver.wake("replicas", "service/web")
    assert not list(driver.decide(0.0)), "its writes are out"
    driver.acknowledge(decision, 2)
    assert not list(driver.decide(0.0)), "the view does not hold them"
    assert driver.next_at() is None
    driver.on_update(view.put("task/web.1", {"owner": "web", "slot": 1, "state": "new"}, 2))
    assert not list(driver.decide(0.0)), "and now there is nothing left to do"
    assert driver.is_idle()


def test_a_rejected_write_is_requeued_with_growing_backoff():
    view = View()
    driver = WorkQueue(view, {"replicas": Replicas()})
    driver.on_update(view.put("service/web", {"replicas": 1}, 1))
    now, waits = 0.0, []
    for _ in range(6):
        (decision,) = driver.decide(now)
        driver.requeue_with_backoff(decision, now)
        waits.append(driver.next_at() - now)
        now = driver.next_at()
    assert waits[0] == 0
    assert waits == sorted(waits)
    assert waits[-1] > 0.5


def test_an_error_for_one_object_does_not_stop_the_others():
    class Picky(Replicas):
        def reconcile(self, view, key, now):
            if key == "service/bad":
                raise ValueError("no")
            return super().reconcile(view, key, now)

    view = View()
    driver = WorkQueue(view, {"replicas": Picky()})
    for revision, name in enumerate(("bad", "web"), 1):
        driver.on_update(view.put(f"service/{name}", {"replicas": 1}, revision))
    assert [d.key for d in driver.decide(0.0)] == ["service/web"]
    assert [f.key for f in driver.failures] == ["service/bad"]
    assert driver.next_at() > 0


def test_a_requeue_fires_on_time_and_a_newer_one_replaces_it():
    class Timer:
        indexes: ClassVar = {}
        again = 10.0

        def keys(self, view, update):
            return [update.key]

        def reconcile(self, view, key, now):
            return Outcome(again_at=self.again)

    view, timer = View(), Timer()
    driver = WorkQueue(view, {"timer": timer})
    driver.on_update(view.put("job/a", {}, 1))
    assert not list(driver.decide(0.0))
    assert driver.next_at() == 10.0
    timer.again = 20.0
    driver.wake("timer", "job/a")
    assert not list(driver.decide(1.0))
    assert driver.next_at() == 20.0


def test_indexes_are_updated_on_put_and_delete():
    view = View()
    view.put("task/a", {"node": "n1"}, 1)
    view.index("task", "node", lambda task: [task["node"]])
    view.put("task/b", {"node": "n1"}, 2)
    assert [t.key for t in view.by("task", "node", "n1")] == ["task/a", "task/b"]
    view.put("task/a", {"node": "n2"}, 3)
    assert [t.key for t in view.by("task", "node", "n1")] == ["task/b"]
    view.delete("task/b", 4)
    assert view.by("task", "node", "n1") == []
    assert view.revision == 4
    with pytest.raises(KeyError, match="no index"):
        view.by("task", "colour", "red")


def test_a_kind_is_listed_in_the_order_of_its_keys_and_by_prefix():
    view = View()
    for revision, key in enumerate(("pod/b/1", "pod/a/2", "node/x", "pod/a/1"), 1):
        view.put(key, {}, revision)
    assert [o.key for o in view.every("pod")] == ["pod/a/1", "pod/a/2", "pod/b/1"]
    assert [o.key for o in view.every("pod", "pod/a/")] == ["pod/a/1", "pod/a/2"]
    assert view.count("pod") == 3
    stored = view.put("node/x", {"up": True}, 9)
    assert (stored.now.created, stored.now.revision) == (3, 9)


def test_fields_are_merged_as_a_merge_patch_does():
    old = {"spec": {"a": 1}, "status": {"ready": 1, "gone": 2}}
    new = merged(old, {"status": {"ready": 2, "gone": None}})
    assert new == {"spec": {"a": 1}, "status": {"ready": 2}}
    assert old["status"]["ready"] == 1
    assert merged(Update("a", None, None), {"key": "b"}).key == "b"
