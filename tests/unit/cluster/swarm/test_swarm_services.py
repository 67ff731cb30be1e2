"""Services of a swarm under faults: the desired state is reached again, and no slot runs twice."""

import pytest

from labkit.cluster.swarm.states import TaskState
from tests.support.control_simulation import Faults
from tests.unit.cluster.swarm.swarm_kit import (
    begin,
    change,
    respec,
    run_seed,
    running,
    service,
    tasks,
)

SEEDS = range(25)


def slots(view, name="web"):
    return sorted(task.slot for task in running(view, name))


def test_without_faults_three_replicas_run_on_three_nodes():
    world = run_seed([(0.0, begin(service()))], 1, faults=Faults.none(), seconds=5.0)
    assert slots(world.truth) == [1, 2, 3]
    assert {task.node_id for task in tasks(world.truth)} == {"n1", "n2", "n3"}
    assert len(tasks(world.truth)) == 3


def test_replicas_beyond_the_limit_per_node_stay_pending():
    limited = service(replicas=8, Placement={"MaxReplicas": 2})
    truth = run_seed([(0.0, begin(limited))], 1, faults=Faults.none(), seconds=5.0).truth
    assert sorted(task.node_id for task in running(truth)) == ["n1", "n1", "n2", "n2", "n3", "n3"]
    assert sum(task.status.state is TaskState.PENDING for task in tasks(truth)) == 2


def test_scaling_restarts_nothing():
    """Also of a service that says nothing of its ports."""
    events = [(0.0, begin(service())), (3.0, respec(replicas=5))]
    truth = run_seed(events, 1, faults=Faults.none(), seconds=10.0).truth
    assert slots(truth) == [1, 2, 3, 4, 5]
    assert len(tasks(truth)) == 5


@pytest.mark.parametrize("seed", SEEDS)
def test_repeated_scaling_ends_with_the_desired_number_of_distinct_slots(seed):
    events = [
        (0.0, begin(service())),
        (3.0, respec(replicas=10)),
        (6.0, respec(replicas=4)),
        (8.0, respec(replicas=6)),
    ]
    truth = run_seed(events, seed).truth
    assert len(slots(truth)) == len(set(slots(truth))) == 6
    assert all(task.is_wanted or task.status.state.is_over for task in tasks(truth))


@pytest.mark.parametrize("seed", SEEDS)
def test_an_update_replaces_the_task_in_every_slot(seed):
    events = [
        (0.0, begin(service(replicas=5, update={"Parallelism": 2, "Monitor": 10**9}))),
        (5.0, respec(image="web:2")),
    ]
    truth = run_seed(events, seed).truth
    assert slots(truth) == [1, 2, 3, 4, 5]
    assert {task.spec["ContainerSpec"]["Image"] for task in running(truth)} == {"web:2"}
    assert truth.value("services/web").update["State"] == "completed"


def test_an_update_goes_on_when_the_node_of_a_new_task_goes_down():
    events = [
        (0.0, begin(service(replicas=4), nodes=4)),  # n4 has no agent, like a node that is cut off
        (5.0, respec(image="web:2")),
        (15.0, change("nodes/n4", state="down")),
    ]
    truth = run_seed(events, 1, faults=Faults.none(), seconds=40).truth
    assert any(task.node_id == "n4" and task.round for task in tasks(truth))
    assert [task.spec["ContainerSpec"]["Image"] for task in running(truth)] == ["web:2"] * 4
    assert truth.value("services/web").update["State"] == "completed"


def test_an_update_takes_down_no_more_tasks_than_its_parallelism():
    running_counts = []

    def count_running(view):
        current = view.value("services/web")
        if current is not None and current.update.get("State") == "updating":
            running_counts.append(len(running(view)))

    events = [
        (0.0, begin(service(replicas=6, update={"Parallelism": 2}))),
        (5.0, respec(image="web:2")),
    ]
    run_seed(events, 1, faults=Faults.none(), checks=(count_running,))
    assert min(running_counts) == 4


@pytest.mark.parametrize("seed", SEEDS)
def test_a_rollback_restores_a_service_after_an_update_to_a_bad_image(seed):
    events = [
        (0.0, begin(service(replicas=4))),
        (5.0, respec(image="bad")),
        (25.0, respec(rollback=True)),
    ]
    world = run_seed(events, seed)
    assert any("services/web" in moment.what for moment in world.history)
    assert slots(world.truth) == [1, 2, 3, 4]
    assert {task.spec["ContainerSpec"]["Image"] for task in running(world.truth)} == {"web:1"}
    assert world.truth.value("services/web").update["State"] == "rollback_completed"


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
@pytest.mark.parametrize("seed", SEEDS)
def test_a_failed_update_rolls_back_automatically(seed, order):
    config = {"Parallelism": 1, "FailureAction": "rollback", "Order": order}
    events = [(0.0, begin(service(replicas=3, update=config))), (5.0, respec(image="bad"))]
    truth = run_seed(events, seed, checks=()).truth
    assert slots(truth) == [1, 2, 3]
    assert truth.value("services/web").update["State"] == "rollback_completed"
    assert truth.value("services/web").spec["TaskTemplate"]["ContainerSpec"]["Image"] == "web:1"


def test_rollback_started_lasts_long_enough_for_polling_clients_to_see_it():
    """Also when every old task still runs, and nothing is left to be done."""
    started_at = []

    def look(view):
        service = view.value("services/web")
        if service is not None and service.update.get("State") == "rollback_started":
            started_at.append(service.updated_at)

    config = {"Parallelism": 0, "FailureAction": "rollback", "Order": "start-first"}
    events = [(0.0, begin(service(replicas=3, update=config))), (5.0, respec(image="bad"))]
    truth = run_seed(events, 1, faults=Faults.none(), checks=(look,)).truth
    assert truth.value("services/web").update["CompletedAt"] >= started_at[0] + 1.0


@pytest.mark.parametrize("seed", SEEDS)
def test_tasks_leave_a_node_that_is_drained_and_one_that_dies(seed):
    events = [
        (0.0, begin(service(replicas=6))),
        (5.0, change("nodes/n1", spec={"Availability": "drain"})),
        (6.0, change("nodes/n2", state="down")),
        (20.0, change("nodes/n2", state="ready")),
    ]
    truth = run_seed(events, seed).truth
    assert len(set(slots(truth))) == len(slots(truth)) == 6
    assert "n1" not in {task.node_id for task in running(truth)}


@pytest.mark.parametrize("seed", SEEDS)
def test_a_global_service_runs_on_every_active_node(seed):
    events = [
        (0.0, begin(service(mode={"Global": {}}), nodes=4)),
        (4.0, change("nodes/n1", spec={"Availability": "drain"})),
        (6.0, respec(image="web:2")),
        (9.0, change("nodes/n1", spec={"Availability": "active"})),
        (9.5, change("nodes/n3", spec={"Availability": "drain"})),
    ]
    truth = run_seed(events, seed, nodes=4).truth
    assert sorted(task.node_id for task in running(truth)) == ["n1", "n2", "n4"]
    assert {task.spec["ContainerSpec"]["Image"] for task in running(truth)} == {"web:2"}


@pytest.mark.parametrize("seed", SEEDS)
def test_jobs_reach_their_requested_completions(seed):
    mode = {"ReplicatedJob": {"MaxConcurrent": 2, "TotalCompletions": 7}}
    everywhere = service("all", mode={"GlobalJob": {}}, image="once")
    truth = run_seed([(0.0, begin(service(mode=mode, image="once"), everywhere))], seed).truth
    done = [task for task in tasks(truth) if task.status.state == TaskState.COMPLETE]
    assert sorted(task.slot for task in done) == [1, 2, 3, 4, 5, 6, 7]
    assert sorted(task.node_id for task in tasks(truth, "all")) == ["n1", "n2", "n3"]


@pytest.mark.parametrize("seed", SEEDS)
def test_removing_a_service_leaves_nothing_behind(seed):
    def remove(truth):
        from labkit.cluster.control import Write

        service = truth.get("services/web")
        return [Write(service.key, None, service.revision)]

    truth = run_seed([(0.0, begin(service(replicas=5))), (3.0, remove)], seed).truth
    assert tasks(truth) == []


def test_restarts_stop_after_max_attempts():
    limited = service(replicas=1, image="bad")
    limited.spec["TaskTemplate"]["RestartPolicy"] = {"Delay": 10**8, "MaxAttempts": 3}
    truth = run_seed([(0.0, begin(limited))], 1, faults=Faults.none(), seconds=20.0).truth
    assert [task.status.state for task in tasks(truth)] == [TaskState.REJECTED] * 4
    assert all(task.desired == TaskState.SHUTDOWN for task in tasks(truth))
