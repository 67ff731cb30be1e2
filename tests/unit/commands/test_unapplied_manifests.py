"""Which fields of a manifest have not reached its object."""

import pytest
import yaml

from labkit.base.kubeapi.three_way_merge import last_applied
from labkit.commands.unapplied.manifests import is_template, unapplied_fields


def obj(fields):
    return {"metadata": {"name": "a"}, **yaml.safe_load(f"{{{fields}}}")}


@pytest.mark.parametrize(
    ("file", "applied", "live", "fields"),
    [
        ("replicas: 2", "replicas: 1", "replicas: 1", ["replicas"]),
        ("replicas: 0", "replicas: 1", "replicas: 1", ["replicas"]),
        ("replicas: 1", "replicas: 1", "replicas: 5", []),
        ("replicas: 5", "replicas: 1", "replicas: 5", []),
        ("ready: {a: 1}", "live: {a: 1}", "live: {a: 1, b: 2}", ["ready", "live"]),
        ("image: a", None, "image: a, dnsPolicy: ClusterFirst", []),
        ("image: a", None, "image: a, env: [{name: A}]", ["env"]),
        ("env: [{name: A, value: x}]", None, "env: [{name: A, value: z}]", ["env[A].value"]),
        ("env: [{name: A}]", None, "env: [{name: A}, {name: B}]", ["env"]),
        ("volumes: [{name: a}]", None, "volumes: [{name: token}, {name: a}]", []),
        ("tolerations: [{key: a}]", None, "tolerations: [{key: a}, {key: b}]", []),
        ("args: [a]", None, "args: [a, b]", ["args"]),
        ("limits: {cpu: 0.5, memory: 1024Mi}", None, "limits: {cpu: 500m, memory: 1Gi}", []),
        ("data: {version: '1.10'}", None, "data: {version: '1.1'}", ["data.version"]),
        ("stringData: {a: b}", None, "data: {a: Yg==}", []),
        ("resources: {}, readOnly: false, status: {phase: Pending}", None, "", []),
        ("allowPrivilegeEscalation: false", None, "", ["allowPrivilegeEscalation"]),
        ("ports: 80", "ports: [{port: 80}]", "ports: [{port: 80}]", ["ports"]),
    ],
)
def test_only_what_the_file_would_change_counts(file, applied, live, fields):
    live = obj(live)
    if applied:
        live["metadata"] = last_applied(obj(applied))["metadata"]
    assert unapplied_fields(obj(file), live) == fields


@pytest.mark.parametrize(
    ("file", "live", "expected"),
    [
        ("image: REGISTRY/tickets:1", "image: 'localhost:5000/tickets:1'", True),
        ("image: 'shop:TAG'", "image: 'shop:2'", True),
        ("value: '${PRICE}'", "value: '12'", True),
        ("image: 'shop:2-RC'", "image: 'shop:1'", False),
        ("value: DEBUG", "value: info", False),
        ("image: REGISTRY/tickets:2", "image: REGISTRY/tickets:1", False),
    ],
)
def test_a_file_whose_placeholder_was_filled_in_is_a_template(file, live, expected):
    assert is_template(obj(f"items: [{{{file}}}]"), obj(f"items: [{{{live}}}]")) == expected
