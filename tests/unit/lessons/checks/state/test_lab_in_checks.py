"""`world`'s view of the lab's own API, as docs/python-api.md describes it."""

import pytest

from labkit.base.errors import Conflict, NotFound
from labkit.lessons.checks.state.errors import UNANSWERED, Missing, NotGradableHere
from labkit.lessons.checks.state.world import World
from tests.support.fake_lab import FakeLab, Response, frame

BOX = {"id": "x1", "name": "cell", "cgroup": {"pids_limit": 5}}
WEB = {
    "Id": "a1",
    "Name": "/web",
    "Config": {},
    "State": {"Status": "running", "Running": True, "OOMKilled": True},
    "HostConfig": {"Memory": 1 << 26, "PidsLimit": 20, "NanoCpus": 500_000_000},
}
OLD = {"Id": "b2", "State": {"Status": "exited", "Running": False}}


@pytest.fixture
def lab():
    processes = [
        {"namespaces": {"pid": 1}},
        {"owner": {"kind": "node", "name": "web"}, "namespaces": {"pid": 2}},
        {"owner": {"kind": "container", "name": "web", "id": "a1"}, "namespaces": {"pid": 3}},
        {"owner": {"kind": "box", "name": "cell", "id": "x1"}, "namespaces": {"pid": 4}},
    ]
    nodes = [{"name": "north", "status": "running"}, {"name": "east", "status": "killed"}]
    return FakeLab(
        {
            "/v1/boxes": [{"id": "x1"}],
            "/v1/boxes/x1": BOX,
            "/v1/nodes": nodes,
            "POST /v1/engines/north": Response(tunnel=FakeLab({"/images/json": ["north's"]})),
            "GET /v1/views/layers|POST /v1/netlink": NotFound("no such object"),
            "/v1/raft": Conflict("no swarm"),
            "/v1/views/namespaces": {"host": {"namespaces": {"pid": 1}}, "processes": processes},
        }
    )


@pytest.fixture
def docker():
    return FakeLab(
        {"/containers/web/json": WEB, "/containers/old/json": OLD, "/images/json": ["the host's"]}
    )


@pytest.fixture
def world(docker, lab):
    return World(
        docker.bounded_client(), lab.bounded_client(), answers={"size": 648.0, "ratio": 0.5}, seed=7
    )


@pytest.mark.parametrize("name", ["cell", "x1"])
def test_a_box_is_found_by_name_or_id(world, name):
    assert world.box(name) == BOX
    assert world.cgroup(name) == {"pids_limit": 5}
    assert world.namespaces_of(name) == {"pid": 4}


def test_a_container_has_cgroup_limits_and_namespaces(world):
    assert world.cgroup("web") == {
        "memory_limit_bytes": 1 << 26,
        "pids_limit": 20,
        "nano_cpus": 500_000_000,
        "oom_kills": 1,
    }
    assert (world.namespaces_of("web"), world.host_namespaces()) == ({"pid": 3}, {"pid": 1})


@pytest.mark.parametrize(
    ("method", "args", "expected"),
    [
        ("box", ["web"], "a box named web"),
        ("confinement", ["old"], "old running"),
        ("layers", ["app"], "app with its layers"),
        ("namespaces_of", ["old"], "a running process that belongs to old"),
        ("raft", [], "a swarm"),
        ("iproute", ["west", "link", "dump"], "a machine named west"),
        ("on", ["east"], "a machine named east, running"),
        ("answer", ["pid"], "an answer for 'pid'"),
        ("controller", ["reconcile"], "a function reconcile"),
    ],
)
def test_a_missing_object_fails_the_check(world, method, args, expected):
    with pytest.raises(Missing, match=f"^expected {expected}, found"):
        getattr(world, method)(*args)


def test_a_check_that_needs_the_lab_api_is_not_gradable_on_another_engine(docker):
    with pytest.raises(NotGradableHere):
        World(docker.bounded_client()).boxes()


def test_the_layers_of_several_directories_are_merged(world, lab):
    lab.routes["/v1/views/layers"] = lambda request: {
        "folders": {request.query["path"]: []},
        "other": request.query.get("other"),
    }
    assert world.layers("app") == {"folders": {"/": []}, "other": None}
    assert world.layers("app", "/etc", "/app", other="base") == {
        "folders": {"/etc": [], "/app": []},
        "other": "base",
    }


def test_the_history_is_that_of_the_named_container(world, lab):
    lab.routes["/v1/views/lifecycle"] = {"containers": [{"id": "a1", "history": ["created"]}]}
    assert (world.history("web"), world.history("old")) == (["created"], [])


def test_the_loads_are_those_of_the_named_service(world, lab):
    lab.routes["/v1/loads"] = [{"id": 1, "service": "db"}, {"id": 2, "service": "web"}]
    lab.routes["/v1/loads/2"] = {"answered": 9, "failed": 1}
    assert world.loads("web") == [{"answered": 9, "failed": 1}]
    lab.routes["/v1/loads/2"]["during_command"] = {"failed": 0}
    crash, identity = {"name": "crash", "verdict": "failed"}, {"uid": "u", "generation": 2}
    lab.routes["/v1/loads"].append({"id": 3, "service": "web", "disturbances": [crash], **identity})
    assert [load["failed"] for load in world.loads("web")] == [0]
    assert world.disturbances("web") == {"crash": crash | identity}
    aimed = {"name": "crash", "workload": "db", "writes": {"lost": 3}}
    identity["left_alone"] = ["web"]
    lab.routes["/v1/loads"].append({"id": 4, "service": "web", "disturbances": [aimed], **identity})
    assert list(world.disturbances("web")) == ["crash", "crash db"]
    assert world.disturbances("web")["crash db"] == aimed | identity


def test_a_netlink_query_returns_rows_or_fails_the_check_with_the_error(world, lab):
    lab.routes["POST /v1/netlink"] = {"ok": True, "answer": [{"dst": "10.0.0.2"}]}
    assert world.iproute("north", "fdb", "dump") == [{"dst": "10.0.0.2"}]
    lab.routes["POST /v1/netlink"] = {"ok": False, "error": "No such device"}
    with pytest.raises(Missing, match="fdb dump on north, found No such device"):
        world.iproute("north", "fdb", "dump")


def test_another_node_has_its_own_engine_and_the_same_answers(world):
    north = world.on("north")
    assert (north.images(), world.on("default").images()) == (["north's"], ["the host's"])
    assert (north.seed, north.answers) == (7, world.answers)


def test_an_answer_is_the_recorded_value_or_the_default(world):
    assert (str(world.answer("size")), world.answer("ratio", 1)) == ("648", 0.5)
    assert world.answer("pid", None) is None


def test_in_a_check_a_blank_answer_reads_as_text_and_is_remembered(world):
    blanks = []
    token = UNANSWERED.set(blanks)
    try:
        assert world.answer("pid") == "no answer recorded"
    finally:
        UNANSWERED.reset(token)
    assert [blank.expected for blank in blanks] == ["an answer for 'pid'"]


def pod(name, *, node=None, ready="True", **metadata):
    owned = {"labels": {"app": "web"}, "ownerReferences": [{"kind": "ReplicaSet"}]}
    conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}]
    return {
        "metadata": {"name": name, "namespace": "default", "uid": "u1", **owned, **metadata},
        "spec": {"nodeName": node, "containers": [{"name": "app"}, {"name": "sidecar"}]},
        "status": {"conditions": conditions},
    }


def test_ready_pods_are_ready_owned_labelled_and_not_deleted(world, lab):
    lab.routes["/v1/kube/objects/pods"] = [
        pod("good"),
        pod("unready", ready="False"),
        pod("bare", ownerReferences=[]),
        pod("other", labels={"app": "db"}),
        pod("deleted", deletionTimestamp="2026-01-02T03:04:05Z"),
    ]
    assert [item["metadata"]["name"] for item in world.ready_pods("web")] == ["good"]


@pytest.mark.parametrize("node", ["north", "the-lab-host"])
def test_a_command_runs_in_the_pods_first_container_on_its_node(world, docker, lab, node):
    lab.routes["/v1/kube/pods"] = [pod("web", node=node)]
    engine = lab.routes["POST /v1/engines/north"].tunnel if node == "north" else docker
    engine.routes |= {
        "/containers/json": [{"Id": "a1"}],
        "/containers/a1/json": WEB,
        "POST /containers/a1/exec": {"Id": "e1"},
        "POST /exec/e1/start": frame(1, b"0\n"),
        "/exec/e1/json": {"ExitCode": 0},
    }
    assert world.pod_exec("web", ["id", "-u"]).stdout == "0\n"
    assert engine.received("/containers/json")[-1].filters == {
        "label": ["io.kubernetes.pod.uid=u1", "io.kubernetes.container.name=app"]
    }


def test_a_command_in_a_pod_without_a_node_fails_the_check(world, lab):
    lab.routes["/v1/kube/pods"] = [pod("web")]
    with pytest.raises(Missing, match="the pod web is running"):
        world.pod_exec("web", ["id"])
