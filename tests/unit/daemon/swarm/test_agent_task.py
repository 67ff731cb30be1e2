"""The life of a task on its node, without a node."""

from __future__ import annotations

import random

import pytest

from labkit.cluster.control.executor import (
    Assigned,
    CancelActions,
    Done,
    Due,
    Failed,
    ObservedContainer,
    RuntimeEvent,
    SetTimer,
    Unassigned,
)
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.agent.container_config import container_body
from labkit.daemon.swarm.agent.task_state import (
    CreateContainer,
    Deferred,
    Remove,
    Start,
    Stop,
    TaskStateMachine,
)

LIFE = TaskStateMachine()


def task(desired=TaskState.RUNNING, **more):
    spec = {"ContainerSpec": {"Image": "busybox", "StopGracePeriod": 200_000_000}}
    values = {"spec": spec, "status": TaskStatus(TaskState.ASSIGNED), **more}
    return Assignment("t1", "web.1.t1", "s1", "web", "n1", 1, desired, **values)


def test_a_services_custom_seccomp_profile_reaches_its_container():
    seccomp = {"Mode": "custom", "Profile": "eyJhIjoxfQ=="}
    spec = {"ContainerSpec": {"Image": "busybox", "Privileges": {"Seccomp": seccomp}}}
    assert container_body(task(spec=spec))["HostConfig"]["SecurityOpt"] == ['seccomp={"a":1}']


def observed_container(status="running", code=0, **more):
    return ObservedContainer("c1", "web.1.t1", {}, status, pid=7, exit_code=code, **more)


def run_events(*events, state=None):
    """Live through events; the last state and its actions."""
    actions = ()
    for event in events:
        state, actions = LIFE.step(state, event, 1.0)
    return state, list(actions)


MADE = Done(CreateContainer(task()), "c1")
UP = (Assigned(task()), MADE, Done(Start("c1"), observed_container()))


def status_of(state):
    return state.status.state, state.status.err


def test_an_assigned_task_is_created_and_started():
    state, actions = run_events(Assigned(task()))
    assert (state.status.state, actions) == (TaskState.PREPARING, [CreateContainer(task())])
    state, actions = run_events(MADE, state=state)
    assert (state.status.state, actions) == (TaskState.STARTING, [Start("c1")])
    state, actions = run_events(Done(Start("c1"), observed_container()), state=state)
    assert (state.status.state, state.status.message, actions) == (TaskState.RUNNING, "started", [])


def test_a_task_with_desired_state_ready_is_not_started():
    state, actions = run_events(Assigned(task(TaskState.READY)), MADE)
    assert (state.status.state, actions) == (TaskState.READY, [])
    assert run_events(Assigned(task()), state=state)[1] == [Start("c1")]


def test_a_networked_task_drains_before_it_is_stopped():
    networks = ({"Network": {"ID": "shop"}, "Addresses": ["10.0.9.3/24"]},)
    state, _ = run_events(
        Assigned(task(networks=networks)), MADE, Done(Start("c1"), observed_container())
    )
    end = Assigned(task(TaskState.SHUTDOWN, networks=networks))
    state, actions = LIFE.step(state, end, 5.0)
    assert actions == (SetTimer(6.0),)
    state, actions = LIFE.step(state, end, 5.5)  # another set changes nothing
    assert actions == (SetTimer(6.0),)
    assert LIFE.step(state, Due(), 6.0)[1] == (Stop("c1", 0.2),)


@pytest.mark.parametrize(
    ("code", "state", "err"),
    [
        (0, TaskState.COMPLETE, ""),
        (3, TaskState.FAILED, "task: non-zero exit (3)"),
        (137, TaskState.FAILED, "task: non-zero exit (137)"),
    ],
)
def test_an_exited_task_is_never_restarted(code, state, err):
    run, actions = run_events(*UP, RuntimeEvent(observed_container("exited", code)))
    assert (status_of(run), actions) == ((state, err), [])
    assert run_events(Assigned(task()), state=run)[1] == []


def test_a_missing_image_rejects_the_task():
    state, actions = run_events(
        Assigned(task()), Failed(CreateContainer(task()), "No such image: apline:latest")
    )
    assert status_of(state) == (TaskState.REJECTED, "No such image: apline:latest")
    assert actions == []


def test_a_task_with_a_health_check_has_started_once_it_is_healthy():
    ill = observed_container(health="starting")
    state, _ = run_events(Assigned(task()), MADE, Done(Start("c1"), ill))
    assert state.status.state == TaskState.STARTING
    state, _ = run_events(RuntimeEvent(observed_container(health="healthy")), state=state)
    assert state.status.state == TaskState.RUNNING


def test_an_unhealthy_task_is_stopped_and_has_failed():
    state, actions = run_events(*UP, RuntimeEvent(observed_container(health="unhealthy")))
    assert actions == [Stop("c1", 0.2)]
    state, _ = run_events(Done(Stop("c1", 0.2), observed_container("exited", 137)), state=state)
    message = "task: non-zero exit (137): dockerexec: unhealthy container"
    assert status_of(state) == (TaskState.FAILED, message)


def test_an_unwanted_task_is_stopped_with_its_grace_and_kept():
    state, actions = run_events(*UP, Assigned(task(TaskState.SHUTDOWN)))
    assert actions == [Stop("c1", 0.2)]
    state, actions = run_events(
        Done(Stop("c1", 0.2), observed_container("exited", 137)), state=state
    )
    assert (status_of(state), actions) == ((TaskState.SHUTDOWN, ""), [])
    state, actions = run_events(Unassigned(), state=state)
    assert actions == [Remove("c1")]
    assert run_events(Done(Remove("c1")), state=state) == (None, [])


def test_a_pull_is_cancelled_when_its_task_is_removed():
    state, actions = run_events(Assigned(task()), Assigned(task(TaskState.SHUTDOWN)))
    assert actions == [CancelActions()]
    state, _ = run_events(Failed(CreateContainer(task()), "given up"), state=state)
    assert status_of(state) == (TaskState.SHUTDOWN, "")
    # Something may have been made all the same: it goes by its name.
    assert run_events(Unassigned(), state=state)[1] == [Remove("web.1.t1")]


def test_a_refused_removal_is_tried_again_later():
    state, actions = run_events(
        *UP, RuntimeEvent(observed_container("exited")), Unassigned(), Failed(Remove("c1"), "full")
    )
    assert actions == [SetTimer(3.0)]
    assert run_events(Due(), state=state)[1] == [Remove("c1")]


@pytest.mark.parametrize(
    ("reported", "recovered", "state", "actions"),
    [
        (TaskState.RUNNING, observed_container(), TaskState.RUNNING, []),
        (TaskState.STARTING, observed_container(health="starting"), TaskState.STARTING, []),
        (TaskState.RUNNING, observed_container("exited", 1), TaskState.FAILED, []),
        (TaskState.RUNNING, None, TaskState.FAILED, []),
        (TaskState.PREPARING, observed_container("created"), TaskState.STARTING, [Start("c1")]),
        (TaskState.FAILED, observed_container("exited", 1), TaskState.FAILED, []),
        (TaskState.FAILED, None, TaskState.FAILED, []),
    ],
)
def test_a_restarted_agent_resumes_from_the_observed_container_state(
    reported, recovered, state, actions
):
    run, result = run_events(Assigned(task(status=TaskStatus(reported)), recovered))
    assert (run.status.state, result) == (state, actions)


def test_an_unassigned_container_is_stopped_and_removed():
    state, actions = run_events(Unassigned(observed_container()))
    assert actions == [Stop("c1", None)]
    assert LIFE.report(state) is None
    assert run_events(Done(Stop("c1", None), observed_container("exited")), state=state)[1] == [
        Remove("c1")
    ]


class RandomEngine:
    """A model of the engine and the manager, which answer and change in a random order."""

    def __init__(self, seed):
        self.seed, self.rng = seed, random.Random(seed)
        self.container, self.starts, self.is_assigned = None, 0, True
        self.doing = []

    def next_event(self):
        choice = self.rng.random()
        if self.doing and choice < 0.6:
            return self.finish(self.doing.pop(self.rng.randrange(len(self.doing))))
        if self.container is not None and self.container.is_live and choice < 0.7:
            self.container = observed_container("exited", 1)
            return RuntimeEvent(self.container)
        if self.is_assigned and choice < 0.8:
            return Assigned(task(TaskState.SHUTDOWN))
        if choice < 0.85:
            self.is_assigned = False
            return Unassigned()
        return Due()

    def finish(self, action):
        if self.rng.random() < 0.15 and not isinstance(action, Start):
            return Failed(action, "refused")
        match action:
            case CreateContainer():
                self.container = observed_container("created")
                return Done(action, "c1")
            case Start():
                assert self.container is not None
                assert self.container.status == "created", (self.seed, "started twice")
                self.starts += 1
                self.container = observed_container()
            case Stop() if self.container is not None and self.container.is_live:
                self.container = observed_container("exited", 137)
            case Remove():
                self.container = None
        return Done(action, self.container)


def test_no_event_order_runs_a_task_twice_or_leaks_it():
    for seed in range(400):
        engine, state, events = RandomEngine(seed), None, [Assigned(task())]
        for at in range(1, 61):
            event = events.pop(0) if events else engine.next_event()
            if state is None and not isinstance(event, Assigned):
                continue
            if state is None and at > 1:
                break
            state, actions = LIFE.step(state, event, float(at))
            for action in actions:
                if isinstance(action, CancelActions):
                    events += [Failed(pending, "given up") for pending in engine.doing]
                    engine.doing.clear()
                elif not isinstance(action, SetTimer):
                    engine.doing.append(action)
            assert len(engine.doing) <= 1, (seed, engine.doing)
        assert engine.starts <= 1, seed
        if state is None:
            assert engine.container is None, (seed, "left behind")


@pytest.mark.parametrize(
    ("before", "action", "result", "waiting_state"),
    [
        (UP[:1], CreateContainer(task()), "c1", TaskState.PREPARING),
        (UP[:2], Start("c1"), observed_container(), TaskState.STARTING),
    ],
)
def test_a_deferred_task_shows_the_reason_and_is_retried(before, action, result, waiting_state):
    deferral = Done(action, Deferred("insufficient memory"))
    waiting, actions = run_events(*before, deferral)
    assert status_of(waiting) == (waiting_state, "insufficient memory")
    (wake,) = actions
    assert run_events(Assigned(task()), state=waiting)[1] == [wake], (
        "a new set does not hasten the retry"
    )

    retrying, actions = LIFE.step(waiting, Due(), wake.at)
    assert list(actions) == [action]
    assert LIFE.step(retrying, deferral, wake.at)[0].status == waiting.status, "no further report"
    advanced, _ = LIFE.step(retrying, Done(action, result), wake.at)
    assert advanced.status.state > waiting_state
    assert advanced.status.err == ""

    stopped, actions = run_events(Assigned(task(TaskState.SHUTDOWN)), state=waiting)
    assert (status_of(stopped), actions) == ((TaskState.SHUTDOWN, ""), [])
