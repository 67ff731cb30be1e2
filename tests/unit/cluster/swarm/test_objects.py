"""Records of a swarm, as they stand in the store, and tasks that have no process."""

from dataclasses import replace

from labkit.cluster.swarm.objects import (
    KINDS,
    Assignment,
    Cluster,
    Node,
    Service,
    Task,
    TaskStatus,
    decode,
    encode,
    from_plain,
    key_of,
    to_plain,
)
from labkit.cluster.swarm.states import TaskState
from tests.support.swarm_simulation.executor import advance

SPEC = {"ContainerSpec": {"Image": "busybox:latest", "Env": ["A=1", "B=\n"]}}


def task(**fields):
    return Task(id="t1", service_id="s1", service_name="web", spec=SPEC, spec_version=3, **fields)


def test_records_round_trip_through_encoding():
    records = [
        task(slot=2, desired=TaskState.SHUTDOWN, networks=({"Addresses": ["10.0.0.3/24"]},)),
        task(
            status=TaskStatus(TaskState.FAILED, 3.5, "started", "oops", ports=({"TargetPort": 80},))
        ),
        Service(id="s1", spec={"Name": "web", "TaskTemplate": SPEC}, previous_spec={"Name": "web"}),
        Node(id="n1", spec={"Role": "worker"}, description={"Hostname": "one"}, state="ready"),
        Cluster(id="c1", spec={}, address_pool=("10.20.0.0/16",), tokens={"Worker": "x"}),
    ]
    for record in records:
        key = key_of(record)
        assert KINDS[key.split("/")[0]] is type(record)
        assert decode(key, encode(record)) == record


def test_equal_specs_are_kept_once():
    first, two = (decode("tasks/x", encode(task(slot=slot))) for slot in (1, 2))
    assert first.spec is two.spec


def test_fields_of_a_later_version_do_not_matter():
    assert from_plain(TaskStatus, {**to_plain(TaskStatus()), "colour": "red"}) == TaskStatus()


def test_a_status_report_counts_only_if_the_state_advances():
    running = TaskStatus(TaskState.RUNNING, 5.0, pid=7)
    assert running.follows(TaskStatus(TaskState.STARTING, 9.0))
    assert not running.follows(TaskStatus(TaskState.FAILED, 1.0))
    assert not running.follows(running)
    assert replace(running, container_id="c").follows(running)


def order(desired=TaskState.RUNNING, name="t1"):
    return Assignment(name, f"web.1.{name}", "s1", "web", "n1", 1, desired, SPEC)


def test_a_hollow_task_waits_at_its_desired_state_and_stops_on_request():
    status, repeated = advance(order(TaskState.READY), TaskStatus(TaskState.ASSIGNED, 1.0), 50.0)
    assert (status.state, repeated) == (TaskState.READY, None)
    status, repeated = advance(order(), status, 60.0)
    assert (status.state, status.message) == (TaskState.RUNNING, "started")
    assert advance(order(TaskState.SHUTDOWN), status, 99.0)[0].state == TaskState.SHUTDOWN
