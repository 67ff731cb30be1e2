"""The probes for "only" and "nowhere". The policies' meanings are from Kubernetes' manual."""

import pytest
import yaml

from labkit.lessons.checks.state.leaks import fields_with, leaks_in_namespace
from labkit.lessons.checks.state.reachability import other_destinations, other_sources


def pod(name, **labels):
    return {
        "metadata": {"name": name, "namespace": "shop", "labels": {"app": name, **labels}},
        "spec": {"containers": [{"ports": [{"name": "http", "containerPort": 80}]}]},
    }


WEB, API = pod("web", tier="front"), pod("api")
OF_WEB = "podSelector: {matchLabels: {app: web}}"
OF_DNS = "podSelector: {matchLabels: {k8s-app: kube-dns}}"
IN_SYSTEM = "namespaceSelector: {matchLabels: {name: kube-system}}"


class Cluster:
    def __init__(self, **objects):
        self._objects = {"pods": [WEB, API, pod("wiki", tier="front")], **objects}

    def objects(self, resource, namespace):
        if resource == "namespaces":
            names = ("default", "kube-system", "shop")
            return [{"metadata": {"name": name, "labels": {"name": name}}} for name in names]
        return self._objects.get(resource.partition(".")[0], []) if namespace == "shop" else []


def with_policies(direction, *rules):
    specs = [{"policyTypes": [direction.title()], direction: [yaml.safe_load(r)]} for r in rules]
    return Cluster(networkpolicies=[{"metadata": {"name": "p"}, "spec": spec} for spec in specs])


@pytest.mark.parametrize(
    ("rule", "other"),
    [
        (f"from: [{{{OF_WEB}, namespaceSelector: {{matchLabels: {{name: shop}}}}}}]", ""),
        ("ports: [{port: 81}, {port: 80, protocol: UDP}, {port: metrics}]", ""),
        ("{}", "any address"),
        ("ports: [{port: http}]", "any address"),
        ("ports: [{port: 70, endPort: 90}]", "any address"),
        ("from: [{podSelector: {}}]", "any new pod in the namespace shop"),
        (f"from: [{{{OF_WEB}}}, {{{IN_SYSTEM}}}]", "any new pod in the namespace kube-system"),
        (
            f"from: [{{{OF_WEB}, namespaceSelector: {{}}}}]",
            "default with the labels of the pod web",
        ),
        ("from: [{podSelector: {matchLabels: {tier: front}}}]", "the pod wiki"),
        ("from: [{podSelector: {matchLabels: {app: debug}}}]", "any future pod"),
        ("from: [{ipBlock: {cidr: 10.0.0.0/8}}]", "10.0.0.0/8"),
    ],
)
def test_a_second_policy_adds_its_sources_to_a_right_one(rule, other):
    world = with_policies("ingress", f"from: [{{{OF_WEB}}}]", rule)
    findings = other_sources(world, API, 80, [WEB])
    assert len(findings) == bool(other)
    assert other in "".join(findings)


@pytest.mark.parametrize(
    ("operator", "values", "is_exact"),
    [("In", ["web"], True), ("In", ["web", "debug"], False), ("Exists", [], False)],
)
def test_an_expression_may_admit_pods_that_do_not_exist_yet(operator, values, is_exact):
    expression = {"key": "app", "operator": operator, "values": values}
    world = with_policies(
        "ingress", f"from: [{{podSelector: {{matchExpressions: [{expression}]}}}}]"
    )
    world._objects["pods"] = [WEB, API]
    assert (other_sources(world, API, 80, [WEB]) == []) == is_exact


def test_a_policy_of_the_other_direction_protects_nothing():
    findings = other_sources(with_policies("egress", "{}"), API, 80, [WEB])
    assert findings == ["no policy limits the ingress of the pod api"]


@pytest.mark.parametrize(
    ("rule", "is_confined"),
    [
        ("ports: [{port: 53, protocol: UDP}]", True),
        (f"to: [{{{IN_SYSTEM}, {OF_DNS}}}]", True),
        (f"to: [{{namespaceSelector: {{}}, {OF_DNS}}}]", True),
        (f"to: [{{namespaceSelector: {{}}}}, {{{OF_DNS}}}]", False),
        (f"to: [{{{IN_SYSTEM}}}]", False),
        ("ports: [{protocol: UDP}]", False),
        ("ports: [{port: 53}, {port: 80}]", False),
    ],
)
def test_egress_may_reach_dns_and_nothing_else(rule, is_confined):
    world = with_policies("egress", "to: [{podSelector: {matchLabels: {app: api}}}]", rule)
    assert (other_destinations(world, WEB, [API]) == []) == is_confined


@pytest.mark.parametrize(
    ("document", "secret", "paths"),
    [
        ({"Env": ["TOKEN=new"]}, "new", ["Env"]),
        ({"Env": ["FILE=/run/new", "MODE=renew"], "SecretName": "new"}, "new", []),
        ({"args": ["-popen-sesame"]}, "open-sesame", ["args"]),
        ({"Data": "b3Blbi1zZXNhbWUK"}, "open-sesame", ["Data"]),
        ({"data": {"key": "open-sesame"}}, "open-sesame", ["data.key"]),
        ({"Env": ["TOKEN="]}, "", []),
    ],
)
def test_a_secret_is_found_in_values_but_not_in_references(document, secret, paths):
    assert fields_with(document, secret) == paths


def test_any_workload_can_leak_but_an_earlier_revision_does_not_count():
    job = {"metadata": {"name": "mail"}, "spec": {"args": ["s3cret"]}}
    revision = {**job, "metadata": {"name": "web-1", "ownerReferences": [{"name": "web"}]}}
    world = Cluster(jobs=[job], replicasets=[revision])
    assert leaks_in_namespace(world, "s3cret", "shop") == ["job/mail has it in spec.args"]
