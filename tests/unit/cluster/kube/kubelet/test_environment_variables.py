"""A container's variables from ConfigMaps, Secrets and the downward API.

Follows "Downward API" at kubernetes.io and makeEnvironmentVariables in pkg/kubelet.
"""

import pytest

from labkit.base.errors import NotFound
from labkit.cluster.kube.kubelet.environment import PodPlacement, command_line, environment

OBJECTS = {
    ("configmaps", "conf"): {"data": {"k": "plain"}, "binaryData": {"blob": "AAE="}},
    ("secrets", "login"): {"data": {"k": "aGlkZGVu"}},
}
METADATA = {
    "name": "web",
    "namespace": "shop",
    "uid": "1-2",
    "labels": {"app": "a"},
    "annotations": {"note": "n"},
}
PLACEMENT = PodPlacement("10.244.0.7", "192.168.99.2", {"cpu": "4", "memory": "2Gi"})


def variables(container, **spec):
    spec = {"containers": [container], "nodeName": "n1", "serviceAccountName": "robot", **spec}
    pod = {"metadata": METADATA, "spec": spec}
    return environment(pod, container, lambda *key: OBJECTS.get(key), PLACEMENT)[0]


def value_from(source):
    return variables({"env": [{"name": "V", "valueFrom": source}]}).get("V")


def test_env_from_adds_prefixes_and_leaves_out_binary_data_and_missing_optional_objects():
    sources = [
        {"configMapRef": {"name": "conf"}},
        {"secretRef": {"name": "login"}, "prefix": "DB_"},
        {"secretRef": {"name": "missing", "optional": True}},
    ]
    assert variables({"envFrom": sources}) == {"k": "plain", "DB_k": "hidden"}


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ({"configMapKeyRef": {"name": "conf", "key": "k"}}, "plain"),
        ({"secretKeyRef": {"name": "login", "key": "k"}}, "hidden"),
        ({"secretKeyRef": {"name": "login", "key": "missing", "optional": True}}, None),
        ({"configMapKeyRef": {"name": "missing", "key": "k", "optional": True}}, None),
    ],
)
def test_a_variable_takes_one_key(source, expected):
    assert value_from(source) == expected


@pytest.mark.parametrize(
    ("field", "name", "key", "message"),
    [
        ("configMapKeyRef", "missing", "k", 'configmap "missing" not found'),
        ("configMapKeyRef", "conf", "blob", "couldn't find key blob in ConfigMap shop/conf"),
        ("secretKeyRef", "login", "x", "couldn't find key x in Secret shop/login"),
    ],
)
def test_a_missing_key_or_object_is_an_error(field, name, key, message):
    with pytest.raises(NotFound, match=message):
        value_from({field: {"name": name, "key": key}})


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("metadata.name", "web"),
        ("metadata.namespace", "shop"),
        ("metadata.uid", "1-2"),
        ("metadata.labels['app']", "a"),
        ("metadata.labels['missing']", ""),
        ("metadata.annotations['note']", "n"),
        ("spec.nodeName", "n1"),
        ("spec.serviceAccountName", "robot"),
        ("status.hostIP", "192.168.99.2"),
        ("status.podIPs", "10.244.0.7"),
    ],
)
def test_a_variable_takes_a_field_of_the_pod(path, expected):
    assert value_from({"fieldRef": {"fieldPath": path}}) == expected


@pytest.mark.parametrize(
    ("resource", "divisor", "resources", "of_pod", "expected"),
    [
        ("requests.cpu", None, {"requests": {"cpu": "250m"}}, {}, "1"),
        ("requests.cpu", "1m", {"requests": {"cpu": "250m"}}, {}, "250"),
        ("requests.cpu", "1m", {"limits": {"cpu": "300m"}}, {}, "300"),
        ("requests.memory", None, {}, {}, "0"),
        ("limits.memory", "1Mi", {}, {}, "2048"),
        ("limits.memory", "1Mi", {}, {"limits": {"memory": "64Mi"}}, "64"),
    ],
)
def test_a_resource_is_rounded_up_and_a_missing_limit_is_inherited(
    resource, divisor, resources, of_pod, expected
):
    source = {"resourceFieldRef": {"resource": resource, "divisor": divisor}}
    container = {"env": [{"name": "V", "valueFrom": source}], "resources": resources}
    assert variables(container, resources=of_pod) == {"V": expected}


def test_arguments_are_expanded_without_a_command():
    assert command_line({"args": ["--port=$(PORT)"]}, {"PORT": "80"}) == (None, ["--port=80"])
