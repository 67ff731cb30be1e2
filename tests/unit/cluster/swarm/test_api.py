"""Requests to a swarm become writes, or are refused, as in SwarmKit's manager/controlapi."""

import base64

import pytest

from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
    Unsupported,
)
from labkit.cluster.control import View
from labkit.cluster.swarm.api.clusters import complete_swarm_spec
from labkit.cluster.swarm.api.nodes import remove_node, update_node
from labkit.cluster.swarm.api.secrets_configs import (
    CONFIG,
    SECRET,
    create_file,
    remove_file,
    update_file,
)
from labkit.cluster.swarm.api.services import create_service, remove_service, update_service
from labkit.cluster.swarm.objects import Node, Task, TaskStatus
from labkit.cluster.swarm.overlays import create_network
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.api.responses import service_json

NOW = 1000.0


def spec(name="web", image="nginx", **more):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}}, **more}


def port(number, target=80):
    return {"Ports": [{"PublishedPort": number, "TargetPort": target}]}


class Swarm:
    """A view that takes writes in, as a store would."""

    def __init__(self):
        self.view = View()

    def write(self, writes):
        for write in writes:
            revision = self.view.revision + 1
            current = self.view.get(write.key)
            assert write.based_on == (current.revision if current is not None else 0)
            if write.value is None:
                self.view.delete(write.key, revision)
            else:
                self.view.put(write.key, write.value, revision)

    def create(self, identifier, desired):
        self.write(create_service(self.view, identifier, desired, NOW))

    def update(self, identifier, desired, **more):
        stored = self.view.get(f"services/{identifier}")
        version = more.pop("version", stored.revision)
        self.write(update_service(self.view, stored, version, desired, NOW, **more))


@pytest.fixture
def swarm():
    return Swarm()


def test_a_service_names_its_networks_by_their_ids(swarm):
    swarm.write(create_network(swarm.view, "n1x", {"Name": "shop", "Driver": "overlay"}, NOW))
    desired = spec()
    for reference in ("shop", "n1x", "n1"):
        desired["TaskTemplate"]["Networks"] = [{"Target": reference, "Aliases": ["a"]}]
        swarm.create(reference, {**desired, "Name": reference})
        template = swarm.view.value(f"services/{reference}").spec["TaskTemplate"]
        assert template["Networks"] == [{"Target": "n1x", "Aliases": ["a"]}]
    desired["TaskTemplate"]["Networks"] = [{"Target": "nope"}]
    with pytest.raises(NotFound, match="network nope not found"):
        swarm.create("a", desired)


def test_a_service_name_is_unique_until_the_service_is_removed(swarm):
    swarm.create("a", spec())
    with pytest.raises(Conflict, match="service web already exists"):
        swarm.create("b", spec())
    swarm.write(remove_service(swarm.view, swarm.view.get("services/a")))
    swarm.create("b", spec())


def test_an_ingress_port_cannot_be_published_by_two_services(swarm):
    swarm.create("a", spec(EndpointSpec=port(8080)))
    with pytest.raises(InvalidParameter, match=r"port '8080' is already in use by service 'web'"):
        swarm.create("b", spec("other", EndpointSpec=port(8080)))
    swarm.update("a", spec(EndpointSpec=port(8081)))
    swarm.create("b", spec("other", EndpointSpec=port(8080)))


def test_rollback_alternates_between_the_last_two_specs(swarm):
    swarm.create("a", spec(image="one"))
    with pytest.raises(InvalidParameter, match="does not have a previous spec"):
        swarm.update("a", {}, rollback=True)
    swarm.update("a", spec(image="two"))
    for image in ("one", "two"):
        swarm.update("a", {}, rollback=True)
        service = swarm.view.value("services/a")
        assert service.spec["TaskTemplate"]["ContainerSpec"]["Image"] == image
        assert service.update["State"] == "rollback_started"


def test_registry_credentials_follow_their_spec_through_rollbacks(swarm):
    def login():
        return swarm.view.value("services/a").login

    swarm.write(create_service(swarm.view, "a", spec(), NOW, {"username": "ada"}))
    with pytest.raises(InvalidParameter, match="does not have a previous spec"):
        swarm.update("a", spec(), login_from="previous-spec")
    with pytest.raises(InvalidParameter, match="unsupported registryAuthFrom value: elsewhere"):
        swarm.update("a", spec(), login_from="elsewhere")
    swarm.update("a", spec(image="two"), login={"username": "bob"})
    assert login() == {"username": "bob"}
    swarm.update("a", spec(image="three"))
    assert login() == {"username": "bob"}
    swarm.update("a", {}, rollback=True)
    swarm.update("a", spec(image="four"), login={"username": "eve"})
    swarm.update("a", {}, rollback=True)
    assert login() == {"username": "bob"}
    swarm.update("a", spec(image="five"), login_from="previous-spec")
    assert login() == {"username": "eve"}
    assert "eve" not in str(service_json(swarm.view.get("services/a")))


def test_an_update_with_a_stale_version_is_refused(swarm):
    swarm.create("a", spec())
    swarm.update("a", spec(image="two"), version=1)
    with pytest.raises(SystemFailure, match="update out of sequence"):
        swarm.update("a", spec(image="three"), version=1)


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        (spec(name="-web"), "DNS name component"),
        (spec(image=""), "image reference must be provided"),
        ({"Name": "web", "TaskTemplate": {}}, "missing runtime"),
        (spec(Mode={"Replicated": {"Replicas": -1}}), "must be non-negative"),
        (spec(Mode={"Replicated": {}, "Global": {}}), "only one service mode"),
        (spec(UpdateConfig={"MaxFailureRatio": 2}), "maxfailureratio"),
        (spec(EndpointSpec={"Mode": "dnsrr", **port(80)}), "can't be used with dnsrr"),
        (spec(EndpointSpec=port(80, target=0)), "is not a pair of ports"),
    ],
)
def test_an_invalid_spec_is_refused(swarm, wrong, message):
    with pytest.raises(LabkitError, match=message):
        swarm.create("a", wrong)


def test_a_service_cannot_change_its_name_or_mode(swarm):
    swarm.create("a", spec())
    for other in (spec("other"), spec(Mode={"Global": {}})):
        with pytest.raises(Unsupported):
            swarm.update("a", other)


def test_the_last_manager_cannot_be_demoted_or_removed(swarm):
    swarm.view.put("nodes/n", Node("n", {"Role": "manager"}, role="manager"), 1)
    with pytest.raises(InvalidParameter, match="demote the last manager"):
        update_node(swarm.view, "n", 1, {"Role": "worker", "Availability": "active"}, NOW)
    with pytest.raises(InvalidParameter, match="must be demoted to worker before removal"):
        remove_node(swarm.view, "n", force=True)


@pytest.mark.parametrize("kind", [SECRET, CONFIG])
def test_secrets_and_configs_are_immutable_and_not_removable_in_use(swarm, kind):
    data = base64.b64encode(b"hello").decode()
    swarm.write(create_file(swarm.view, kind, "f", {"Name": "key", "Data": data}, NOW))
    with pytest.raises(Conflict, match=f"{kind.word} key already exists"):
        create_file(swarm.view, kind, "g", {"Name": "key", "Data": data}, NOW)
    stored = swarm.view.get(f"{kind.plural}/f")
    with pytest.raises(InvalidParameter, match="only updates to Labels are allowed"):
        update_file(swarm.view, kind, "f", stored.revision, {"Name": "key", "Data": "eA=="}, NOW)
    word = kind.word.title()
    desired = spec()
    desired["TaskTemplate"]["ContainerSpec"][f"{word}s"] = [
        {f"{word}ID": "f", f"{word}Name": "key", "File": {"Name": "key"}}
    ]
    swarm.create("a", desired)
    with pytest.raises(InvalidParameter, match="is in use by the following service: web"):
        remove_file(swarm.view, kind, "f")
    swarm.write(remove_service(swarm.view, swarm.view.get("services/a")))
    swarm.write(remove_file(swarm.view, kind, "f"))
    assert not swarm.view.kinds()


def test_a_swarm_takes_dockers_defaults_and_keeps_explicit_settings():
    first = complete_swarm_spec({"Orchestration": {"TaskHistoryRetentionLimit": 0}})
    assert first["Orchestration"]["TaskHistoryRetentionLimit"] == 0
    assert first["Raft"]["SnapshotInterval"] == 10_000
    repeated = complete_swarm_spec({"CAConfig": {"NodeCertExpiry": 48 * 3600 * 10**9}}, first)
    assert repeated["Orchestration"] == first["Orchestration"]
    with pytest.raises(InvalidParameter, match="minimum certificate expiry time"):
        complete_swarm_spec({"CAConfig": {"NodeCertExpiry": 1}})
    with pytest.raises(Unsupported, match="--external-ca"):
        complete_swarm_spec(
            {"CAConfig": {"ExternalCAs": [{"Protocol": "cfssl", "URL": "https://ca"}]}}
        )


@pytest.mark.parametrize(("first", "second"), [("web", "WEB"), ("Web", "web")])
def test_service_names_conflict_in_any_case(first, second):
    swarm = Swarm()
    swarm.create("a", spec(first))
    with pytest.raises(Conflict):
        swarm.create("b", spec(second))


def test_network_name_must_be_a_dns_label():
    with pytest.raises(InvalidParameter, match="DNS name component"):
        create_network(View(), "n", {"Name": "shop.back"}, NOW)


def test_partial_update_config_shows_the_other_defaults():
    swarm = Swarm()
    swarm.create("a", spec(UpdateConfig={"Parallelism": 0, "Delay": 2, "Order": ""}))
    config = service_json(swarm.view.get("services/a"), defaults=True)["Spec"]["UpdateConfig"]
    assert (config["Parallelism"], config["Delay"]) == (0, 2)
    assert (config["Order"], config["FailureAction"]) == ("stop-first", "pause")


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        ({}, {"Replicated": {"Replicas": 1}}),
        ({"Replicated": {}}, {"Replicated": {"Replicas": 1}}),
        ({"Replicated": {"Replicas": 0}}, {"Replicated": {"Replicas": 0}}),
        ({"Replicated": None, "Global": {}}, {"Global": {}}),
        ({"ReplicatedJob": {}}, {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}}),
        (
            {"ReplicatedJob": {"MaxConcurrent": 3, "TotalCompletions": None}},
            {"ReplicatedJob": {"MaxConcurrent": 3, "TotalCompletions": 3}},
        ),
    ],
)
def test_a_mode_gets_the_defaults_of_the_engine_api(swarm, given, stored):
    swarm.create("a", spec(Mode=given))
    assert swarm.view.value("services/a").spec["Mode"] == stored


def test_each_update_or_rollback_runs_a_job_again(swarm):
    job = spec(Mode={"GlobalJob": {}})
    swarm.create("a", job)
    swarm.update("a", job)
    swarm.update("a", {}, rollback=True)
    assert swarm.view.value("services/a").iteration == 2


def test_an_update_is_validated_like_a_new_service(swarm):
    swarm.create("a", spec())
    with pytest.raises(InvalidParameter, match="image reference must be provided"):
        swarm.update("a", spec(image=""))


def publishing(name, mode, protocol):
    published = {"PublishedPort": 53, "TargetPort": 53, "PublishMode": mode, "Protocol": protocol}
    return spec(name, EndpointSpec={"Ports": [published]})


@pytest.mark.parametrize(
    ("first", "second", "use"),
    [
        ("ingress", "ingress", "an ingress"),
        ("ingress", "host", "an ingress"),
        ("host", "ingress", "a host-published"),
    ],
)
def test_a_port_conflict_names_the_other_service_and_needs_the_same_protocol(
    swarm, first, second, use
):
    swarm.create("a", publishing("dns", first, "udp"))
    message = rf"port '53' is already in use by service 'dns' \(a\) as {use} port"
    with pytest.raises(InvalidParameter, match=message):
        swarm.create("b", publishing("other", second, "udp"))
    swarm.create("b", publishing("other", second, "tcp"))


def test_services_share_a_host_port_and_a_service_may_change_its_publish_mode(swarm):
    swarm.create("a", publishing("dns", "ingress", "udp"))
    swarm.update("a", publishing("dns", "host", "udp"))
    swarm.create("b", publishing("other", "host", "udp"))
    assert swarm.view.count("services") == 2


def add_node(swarm, name, role, **fields):
    node = Node(name, {"Role": role, "Labels": {"old": ""}}, role=role, **fields)
    return swarm.view.put(f"nodes/{name}", node, swarm.view.revision + 1).now.revision


def test_one_of_two_managers_can_be_demoted_drained_and_relabelled(swarm):
    add_node(swarm, "other", "manager")
    version = add_node(swarm, "n", "manager")
    desired = {"Role": "worker", "Availability": "drain", "Labels": {"disk": "ssd"}}
    swarm.write(update_node(swarm.view, "n", version, desired, NOW))
    assert swarm.view.value("nodes/n").spec == desired
    with pytest.raises(SystemFailure, match="update out of sequence"):
        update_node(swarm.view, "n", version, desired, NOW)


@pytest.mark.parametrize(
    ("role", "availability", "message"),
    [("boss", "active", 'invalid Role: "boss"'), ("worker", "off", 'invalid Availability: "off"')],
)
def test_a_node_refuses_an_unknown_role_or_availability(swarm, role, availability, message):
    version = add_node(swarm, "n", "worker")
    with pytest.raises(InvalidParameter, match=message):
        update_node(swarm.view, "n", version, {"Role": role, "Availability": availability}, NOW)


def test_a_worker_that_is_being_promoted_cannot_be_removed(swarm):
    swarm.view.put("nodes/n", Node("n", {"Role": "manager"}, role="worker"), 1)
    with pytest.raises(InvalidParameter, match="is a cluster manager"):
        remove_node(swarm.view, "n", force=True)


def test_removing_a_ready_worker_needs_force_and_orphans_its_running_tasks(swarm):
    swarm.view.index("tasks", "node", lambda task: [task.node_id])
    add_node(swarm, "n", "worker", state="ready")
    task = Task("t", "a", "web", {}, 0, node_id="n", status=TaskStatus(TaskState.RUNNING))
    swarm.view.put("tasks/t", task, 2)
    with pytest.raises(InvalidParameter, match="node n is not down and can't be removed"):
        remove_node(swarm.view, "n", force=False)
    swarm.write(remove_node(swarm.view, "n", force=True))
    assert swarm.view.get("nodes/n") is None
    assert swarm.view.value("tasks/t").status.state == TaskState.ORPHANED


@pytest.mark.parametrize("kind", [SECRET, CONFIG])
def test_only_the_labels_of_a_file_can_change(swarm, kind):
    body = {"Name": "key", "Data": "eA==", "Labels": {"a": "1"}}
    swarm.write(create_file(swarm.view, kind, "f", body, NOW))
    stored = swarm.view.get(f"{kind.plural}/f")
    assert stored.value.spec == {"Name": "key", "Labels": {"a": "1"}}
    with pytest.raises(InvalidParameter, match="only updates to Labels are allowed"):
        update_file(swarm.view, kind, "f", stored.revision, {"Name": "other"}, NOW)
    body = {"Name": "key", "Labels": {"b": "2"}}
    swarm.write(update_file(swarm.view, kind, "f", stored.revision, body, NOW))
    updated = swarm.view.value(stored.key)
    assert (updated.spec, updated.data) == (body, "eA==")


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"Name": "-key", "Data": "eA=="}, "invalid name"),
        ({"Name": "k" * 65, "Data": "eA=="}, "invalid name"),
        ({"Name": "key"}, "secret data must be larger than 0 and less than 512000 bytes"),
        ({"Name": "key", "Data": base64.b64encode(bytes(512_000)).decode()}, "less than 512000"),
    ],
    ids=["leading dash", "long name", "empty", "500 KiB"],
)
def test_a_secret_needs_a_valid_name_and_size(body, message):
    with pytest.raises(InvalidParameter, match=message):
        create_file(View(), SECRET, "f", body, NOW)


def test_a_secret_from_a_driver_needs_no_data(swarm):
    swarm.write(create_file(swarm.view, SECRET, "f", {"Name": "k", "Driver": {"Name": "v"}}, NOW))
    assert swarm.view.value("secrets/f").spec["Driver"] == {"Name": "v"}


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"Name": "mine"}, 'swarm spec must be named "default"'),
        ({"Dispatcher": {"HeartbeatPeriod": -1}}, "cannot be a negative duration"),
        ({"Raft": {"ElectionTick": "10"}}, "ElectionTick must be a number"),
        ({"Raft": 3}, "Raft must be an object"),
    ],
)
def test_an_invalid_swarm_spec_is_refused(given, message):
    with pytest.raises(InvalidParameter, match=message):
        complete_swarm_spec(given)


def test_a_swarm_spec_keeps_its_labels_and_never_shows_the_signing_key():
    given = {"Name": "", "Labels": {"a": ""}, "CAConfig": {"SigningCAKey": "PEM"}}
    complete = complete_swarm_spec(given)
    assert (complete["Name"], complete["Labels"]) == ("default", {"a": ""})
    assert complete["CAConfig"] == {"NodeCertExpiry": 90 * 24 * 3600 * 10**9}
