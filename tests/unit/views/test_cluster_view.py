"""The cluster view, from what a swarm's store has kept to moments one can step through."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from xml.etree import ElementTree

import pytest

from labkit.cluster.store.interface import Batch, Op
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.swarm.objects import Node, Service, Task, TaskStatus, encode, key_of
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.manager.history import history
from labkit.views.cluster.drawing import describe
from labkit.views.cluster.picture import ClusterFrames, picture
from labkit.views.cluster.state import ClusterHistory
from labkit.views.cluster.view import ClusterView
from labkit.views.common.page import page_of
from tests.support.fake_lab import FakeLab, Request

TEMPLATE = {
    "ContainerSpec": {"Image": "docker.io/library/nginx:1.27@sha256:00"},
    "Resources": {"Reservations": {"NanoCPUs": 5 * 10**8, "MemoryBytes": 10**9}},
}


class Swarm(FakeLab):
    """A store that is written to, and asked as labkitd asks it."""

    def __init__(self) -> None:
        super().__init__({"/v1/views/cluster": self._history})
        self.keyspace = Keyspace()
        self.now = 1_700_000_000.0
        self.leader = "n1"
        self.lost: list[str] = []

    def write(self, *records: Any, after_s: float = 1.0) -> None:
        self.now += after_s
        wishes = [
            Op(f"swarm/{key_of(record)}", encode(replace(record, updated_at=self.now)))
            for record in records
        ]
        self.keyspace.write(Batch(tuple(wishes)))

    def remove(self, record: Any) -> None:
        self.keyspace.write(Batch((Op(f"swarm/{key_of(record)}", None),)))

    def _history(self, request: Request) -> Any:
        past = history(self.keyspace, int(request.query["after"]))
        facts = {"cluster": "c", "now": self.now, "leader": self.leader, "lost": self.lost}
        return {**past, **facts}


def node(number: int, role: str = "worker", **fields: Any) -> Node:
    described = {
        "Hostname": f"host-{number}",
        "Resources": {"NanoCPUs": 4 * 10**9, "MemoryBytes": 8 * 10**9},
    }
    return Node(f"n{number}", {"Role": role}, described, "ready", role=role, **fields)


def service(replicas: int = 2, **fields: Any) -> Service:
    spec = {"Name": "web", "TaskTemplate": TEMPLATE, "Mode": {"Replicated": {"Replicas": replicas}}}
    return Service("s1", spec, **fields)


def task(slot: int, state: TaskState, where: str = "n2", err: str = "", made: float = 1.0) -> Task:
    status = TaskStatus(state, err=err)
    return Task(
        f"t{slot}-{made:g}", "s1", "web", TEMPLATE, 0, slot, where, status=status, created_at=made
    )


@pytest.fixture
def swarm() -> Swarm:
    instance = Swarm()
    instance.write(node(1, "manager"), node(2))
    instance.write(service())
    return instance


def recorded(swarm: Swarm, record: ClusterHistory | None = None) -> ClusterHistory:
    record = record or ClusterHistory()
    query = {"after": record.revision}
    record.apply_response(swarm.lab_client().json("GET", "/v1/views/cluster", query=query))
    return record


def test_events_before_the_view_opened_are_shown(swarm: Swarm) -> None:
    swarm.write(task(1, TaskState.PREPARING), task(2, TaskState.PREPARING))
    swarm.write(task(1, TaskState.RUNNING), after_s=0.1)
    swarm.write(task(2, TaskState.FAILED, err="task: non-zero exit (3)"))
    assert [moment.sentence for moment in recorded(swarm).moments] == [
        "The managers admitted host-1 and host-2.",
        "A user created the service web.",
        "The scheduler assigned web.1 to host-2 and web.2 to host-2.",
        "An agent started web.1 on host-2.",
        "An agent reported the failure of web.2 on host-2.",
    ]


def test_updates_are_merged_into_the_state(swarm: Swarm) -> None:
    record = recorded(swarm)
    before = list(record.moments)
    swarm.write(replace(node(2), state="down"))
    recorded(swarm, record)
    assert list(record.moments)[: len(before)] == before
    assert record.moments[-1].sentence == "The leader marked host-2 Down."
    swarm.leader, swarm.lost = "", ["n1"]
    recorded(swarm, record)
    assert record.moments[-1].sentence == "The managers have no leader."
    assert "host-1 (manager, away, ready" in describe(record.moments[-1])


def test_another_swarm_begins_a_new_record(swarm: Swarm) -> None:
    record = recorded(swarm)
    fresh = Swarm()
    fresh.write(node(7, "manager"))
    answer = fresh.lab_client().json("GET", "/v1/views/cluster", query={"after": record.revision})
    assert answer["base"] is not None
    record.apply_response({**answer, "cluster": "other"})
    assert [moment.sentence for moment in record.moments] == ["The managers admitted host-7."]


def test_tasks_that_do_not_run_say_why(swarm: Swarm) -> None:
    swarm.write(
        task(1, TaskState.RUNNING),
        task(2, TaskState.REJECTED, err="No such image: apline"),
        task(3, TaskState.PENDING, where="", err="no suitable node (host-mode port in use on 2)"),
    )
    moment = recorded(swarm).moments[-1]
    text = describe(moment)
    assert "web (nginx:1.27): 1 of 2 run" in text
    assert "web.3 waits for a node: no suitable node (host-mode port in use on 2)" in text
    assert "rejected: No such image: apline" in text
    assert "reserved 0.5 of 4 CPUs, 1 of 8 GB" in text
    drawing, description = picture(swarm.lab_client(), [])
    assert description == text
    ElementTree.fromstring(drawing)
    for texts in ("web.3 waits for a node", "rejected: No such image", "leader", "host-2"):
        assert texts in drawing


def test_tasks_of_a_dead_machine_do_not_count_as_running(swarm: Swarm) -> None:
    lost = replace(task(1, TaskState.RUNNING), desired=TaskState.SHUTDOWN)
    swarm.write(service(1), lost, replace(node(2), state="down"))
    swarm.write(task(1, TaskState.RUNNING, where="n1", made=2.0))
    view = ClusterView(swarm.lab_client(), [])
    text = view.static()[1]
    assert "web (nginx:1.27): 1 of 1 run" in text
    assert "unknown: no heartbeat from its node" in text
    assert "tasks running now: 1" in view.state["facts"]
    view.close()


def test_a_task_that_moves_is_marked_with_who_moved_it_and_why(swarm: Swarm) -> None:
    swarm.write(service(1), task(1, TaskState.RUNNING))
    swarm.write(replace(node(2), state="down", message="heartbeat failure"))
    for state, where in (("NEW", ""), ("ASSIGNED", "n1"), ("RUNNING", "n1")):
        swarm.write(task(1, TaskState[state], where, made=2.0), after_s=0.001)
    state = ClusterFrames(swarm.lab_client(), []).fetch()
    assert [(frame.say, frame.changed) for frame in state["frames"][-4:]] == [
        ("The leader marked host-2 Down, because the heartbeats stopped.", ["nn2"]),
        ("The leader created a new task for web.1, because host-2 is Down.", ["tt1-2"]),
        ("The scheduler assigned web.1 to host-1.", ["tt1-2"]),
        (
            "An agent started web.1 on host-1: the leader ordered it because host-2 is Down.",
            ["tt1-2"],
        ),
    ]
    moved = next(thing for thing in state["frames"][-1].things if thing.key == "tt1-2")
    assert "← host-2" in state["parts"][moved.part]


@pytest.mark.parametrize("width", [360, 600, 940])
def test_the_drawing_fits_its_pane_without_small_text(swarm: Swarm, width: int) -> None:
    swarm.write(node(3), node(4), task(1, TaskState.FAILED), task(2, TaskState.PENDING, where=""))
    state = ClusterFrames(swarm.lab_client(), []).fetch(width)
    assert state["width"] == width
    for _, part, x, _ in state["frames"][-1].things:
        shapes = ElementTree.fromstring(f"<g>{state['parts'][part]}</g>")
        assert all(float(text.attrib["font-size"]) >= 12 for text in shapes.iter("text"))
        for box in shapes.iter("rect"):
            assert x + float(box.attrib["x"]) + float(box.attrib["width"]) <= width


def test_of_old_failures_each_slot_shows_the_last(swarm: Swarm) -> None:
    swarm.write(*(task(1, TaskState.FAILED, err=f"number {n}", made=n) for n in (1.0, 2.0, 3.0)))
    text = describe(recorded(swarm).moments[-1])
    assert "number 3" in text
    assert "number 2" not in text


def test_a_running_update_shows_its_progress(swarm: Swarm) -> None:
    old = replace(task(1, TaskState.RUNNING), spec={"ContainerSpec": {"Image": "nginx:1.25"}})
    swarm.write(service(update={"State": "updating"}), old, task(2, TaskState.RUNNING))
    record = recorded(swarm)
    assert "2 of 2 run  ·  updating: 1 of 2 are new" in describe(record.moments[-1])
    assert "began to update web" in record.moments[-1].sentence
    swarm.write(service(update={"State": "paused", "Message": "update paused due to failure"}))
    assert "paused: update paused due to failure" in describe(recorded(swarm, record).moments[-1])


def test_a_crowded_node_shows_failed_tasks_first(swarm: Swarm) -> None:
    tasks = [task(slot, TaskState.RUNNING) for slot in range(1, 40)]
    swarm.write(*tasks, task(40, TaskState.FAILED, err="task: non-zero exit (1)"))
    drawing, _ = picture(swarm.lab_client(), [])
    assert "web.40" in drawing
    assert "and 27 of web" in drawing


def test_the_browser_is_sent_each_piece_once(swarm: Swarm) -> None:
    for slot in range(1, 6):
        swarm.write(task(slot, TaskState.RUNNING))
    view = ClusterView(swarm.lab_client(), [])
    state = view.state
    assert len(state["frames"]) == 7
    used = [part for frame in state["frames"] for _, part, _, _ in frame.things]
    assert set(used) == set(range(len(state["parts"])))
    assert len(state["parts"]) < len(used)
    view.refresh()
    assert view.state is state
    view.close()


def test_the_exported_page_is_self_contained_and_escapes_text(swarm: Swarm) -> None:
    swarm.write(task(1, TaskState.FAILED, err="</script><script>alert(1)</script>"))
    page = page_of("cluster", ClusterView(swarm.lab_client(), []))
    assert page.count("</script>") == 1
    assert "export default" not in page
    assert "http" not in page.replace("http://www.w3.org/2000/svg", "")


def test_a_plain_container_on_an_overlay_network_is_no_task(swarm: Swarm) -> None:
    attachment = replace(task(0, TaskState.RUNNING), service_id="", service_name="plain")
    swarm.write(attachment, task(1, TaskState.RUNNING))
    for output in picture(swarm.lab_client(), []):
        assert "web.1" in output
        assert "plain" not in output
