"""Requests to a swarm become writes, or are refused in SwarmKit's words."""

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
from labkit.cluster.swarm.objects import Node
from labkit.cluster.swarm.overlays import create_network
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


def test_a_name_belongs_to_one_service(swarm):
    swarm.create("a", spec())
    with pytest.raises(Conflict, match="service web already exists"):
        swarm.create("b", spec())
    swarm.write(remove_service(swarm.view, swarm.view.get("services/a")))
    swarm.create("b", spec())


def test_a_port_of_the_mesh_belongs_to_one_service(swarm):
    swarm.create("a", spec(EndpointSpec=port(8080)))
    with pytest.raises(InvalidParameter, match=r"port '8080' is already in use by service 'web'"):
        swarm.create("b", spec("other", EndpointSpec=port(8080)))
    swarm.update("a", spec(EndpointSpec=port(8081)))
    swarm.create("b", spec("other", EndpointSpec=port(8080)))


def test_a_rollback_brings_the_last_spec_back_and_again(swarm):
    swarm.create("a", spec(image="one"))
    with pytest.raises(InvalidParameter, match="does not have a previous spec"):
        swarm.update("a", {}, rollback=True)
    swarm.update("a", spec(image="two"))
    for image in ("one", "two"):
        swarm.update("a", {}, rollback=True)
        service = swarm.view.value("services/a")
        assert service.spec["TaskTemplate"]["ContainerSpec"]["Image"] == image
        assert service.update["State"] == "rollback_started"


def test_a_login_belongs_to_the_spec_that_it_came_with(swarm):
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
def test_a_spec_that_means_nothing_is_refused(swarm, wrong, message):
    with pytest.raises(LabkitError, match=message):
        swarm.create("a", wrong)


def test_a_service_keeps_its_name_and_its_mode(swarm):
    swarm.create("a", spec())
    for other in (spec("other"), spec(Mode={"Global": {}})):
        with pytest.raises(Unsupported):
            swarm.update("a", other)


def test_the_last_manager_stays(swarm):
    swarm.view.put("nodes/n", Node("n", {"Role": "manager"}, role="manager"), 1)
    with pytest.raises(InvalidParameter, match="demote the last manager"):
        update_node(swarm.view, "n", 1, {"Role": "worker", "Availability": "active"}, NOW)
    with pytest.raises(InvalidParameter, match="must be demoted to worker before removal"):
        remove_node(swarm.view, "n", force=True)


@pytest.mark.parametrize("kind", [SECRET, CONFIG])
def test_a_file_is_written_once_and_kept_while_it_is_used(swarm, kind):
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
