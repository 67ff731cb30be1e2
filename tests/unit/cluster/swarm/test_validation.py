"""The validation of a ServiceSpec.

It follows SwarmKit's manager/controlapi/service.go and the enums of the Engine API reference.
"""

import re

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.control import View
from labkit.cluster.swarm.api.validation import check_service
from labkit.cluster.swarm.objects import Network, Secret


def service(**fields):
    return {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}, **fields}


def task(**fields):
    return service(TaskTemplate={"ContainerSpec": {"Image": "nginx"}, **fields})


def container(**fields):
    return task(ContainerSpec={"Image": "nginx", **fields})


def secret(identifier="s1", name="key", target="key"):
    return {"SecretID": identifier, "SecretName": name, "File": {"Name": target}}


def ports(*published, **fields):
    entries = [{"TargetPort": 80, "PublishedPort": 8080, **port} for port in published]
    return service(EndpointSpec={"Ports": entries, **fields})


@pytest.fixture
def view():
    view = View()
    view.put("secrets/s1", Secret("s1", {"Name": "key"}), 1)
    view.put("networks/n1", Network("n1", {"Name": "ingress", "Ingress": True}), 2)
    return view


INVALID = [
    (container(Image="Nginx"), '"Nginx" is not a valid repository/tag'),
    (container(StopGracePeriod=-1), "cannot be negative"),
    (container(Mounts=[{"Type": "tmpfs"}]), "invalid mount target"),
    (container(Mounts=[{"Target": "/a"}, {"Target": "/a"}]), "duplicate mount point: /a"),
    (container(Mounts=[{"Target": "/a", "Type": "disk"}]), 'invalid MountType: "disk"'),
    (container(Healthcheck={"Timeout": 5}), "Timeout in HealthConfig cannot be less than 1ms"),
    (container(Healthcheck={"Retries": -1}), "Retries in HealthConfig cannot be negative"),
    (container(Hostname="{{.Task"), "expanding a template failed"),
    (container(Secrets=[secret(name="")]), "malformed secret reference"),
    (container(Secrets=[secret(target="")]), "invalid target file name provided"),
    (container(Secrets=[secret(), secret()]), "'key' and 'key' have a conflicting target: 'key'"),
    (container(Secrets=[secret(name="other")]), "secret not found: other"),
    (container(Secrets=[secret("2", "a", "a"), secret("3", "b", "b")]), "secrets not found: a, b"),
    (task(Resources={"Limits": {"NanoCPUs": 1000}}), "cpu value 1e-06: Must be at least 0.001"),
    (task(Resources={"Reservations": {"MemoryBytes": 512}}), "512: Must be at least 4MiB"),
    (task(RestartPolicy={"Condition": "always"}), 'invalid RestartCondition: "always"'),
    (task(RestartPolicy={"Window": -1}), "restart-window cannot be negative"),
    (task(Placement={"Constraints": ["node.role"]}), "constraint expected one operator"),
    (task(Placement={"Preferences": [{"Spread": {}}]}), "placement preference"),
    (task(Networks=[{"Target": "n1"}]), 'explicitly attached to the ingress network "ingress"'),
    (service(UpdateConfig={"Delay": -1}), "update-delay cannot be negative"),
    (service(RollbackConfig={"Order": "random"}), '"random"'),
    (service(Mode={"Replicated": {"Replicas": 5001}}), "at most 5000 tasks"),
    (service(Mode={"GlobalJob": {}}, UpdateConfig={"Delay": 1}), "Jobs may not have an update"),
    (ports(Mode="round-robin"), 'invalid endpoint mode: "round-robin"'),
    (ports({"PublishMode": "mesh"}), "mesh"),
    (ports({"Protocol": "icmp"}), "icmp"),
    (ports({"PublishedPort": 65536}), "65536"),
    (ports({}, {"TargetPort": 81}), "duplicate published ports provided"),
]
VALID = {
    "image ID": container(Image="ab" * 32),
    "two mounts": container(Mounts=[{"Target": "/a", "Type": "tmpfs"}, {"Target": "/b"}]),
    "shortest interval": container(Healthcheck={"Interval": 10**6, "Timeout": 0}),
    "one secret at two targets": container(Secrets=[secret(), secret(target="copy")]),
    "least resources": task(Resources={"Limits": {"NanoCPUs": 10**6, "MemoryBytes": 4 << 20}}),
    "spread": task(Placement={"Preferences": [{"Spread": {"SpreadDescriptor": "node.labels.a"}}]}),
    "other network": task(Networks=[{"Target": "n2"}]),
    "one port for two protocols": ports({}, {"Protocol": "udp"}),
    "two random ports": ports({"PublishedPort": 0}, {"PublishedPort": 0}),
    "dnsrr with a host port": ports({"PublishMode": "host"}, Mode="dnsrr"),
}


@pytest.mark.parametrize(("spec", "message"), INVALID, ids=[message for _, message in INVALID])
def test_an_invalid_spec_is_refused_with_its_reason(view, spec, message):
    with pytest.raises(InvalidParameter, match=re.escape(message)):
        check_service(view, spec)


@pytest.mark.parametrize("spec", VALID.values(), ids=VALID)
def test_a_valid_spec_is_accepted(view, spec):
    assert check_service(view, spec) is None
