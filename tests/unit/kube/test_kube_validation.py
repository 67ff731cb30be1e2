"""What the API says about objects that cannot be, in the real server's sentences."""

import copy

import pytest

from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import read
from labkit.cluster.kube.apiserver.validation import validate

CATALOG = Catalog()
POD = {
    "metadata": {"name": "web"},
    "spec": {"containers": [{"name": "c", "image": "nginx"}], "volumes": [{"name": "v"}]},
}
TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": POD["spec"]}
DEPLOYMENT = {
    "metadata": {"name": "web"},
    "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE},
}
SERVICE = {"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}


def said(name, value, before=None):
    resource = CATALOG.get(name)
    kind = {"apiVersion": resource.api_version, "kind": resource.kind}
    after = read(resource, {**kind, **value})[0]
    old = read(resource, {**kind, **before})[0] if before else None
    return [f"{one.field}: {one.message}" for one in validate(resource, after, old)]


def put(value, path, new):
    """A copy with something else at `spec.containers.0.image`; None removes it."""
    result = copy.deepcopy(value)
    *way, last = [int(part) if part.isdigit() else part for part in path.split(".")]
    holder = result
    for part in way:
        holder = holder[part] if isinstance(part, int) else holder.setdefault(part, {})
    if new is None:
        del holder[last]
    else:
        holder[last] = new
    return result


def test_fields_that_this_version_has_switched_off_are_dropped():
    policy = [{"resourceName": "cpu", "restartPolicy": "NotRequired"}]
    pods = CATALOG.get("pods")
    found = read(pods, put(POD, "spec.containers.0.resizePolicy", policy))[0]
    assert "resizePolicy" not in found["spec"]["containers"][0]


def test_the_pods_of_a_stateful_set_are_checked_when_they_are_made():
    broken = put(DEPLOYMENT, "spec.template.spec.containers", None)
    assert said("deployments.apps", broken) == ["spec.template.spec.containers: Required value"]
    assert said("statefulsets.apps", put(broken, "spec.serviceName", "web")) == []


def test_a_value_of_a_wrong_type_is_told_with_its_field():
    wrong = put(POD, "spec.containers.0.command", [True])
    with pytest.raises(ValueError, match="bool into Go struct field Container"):
        said("pods", wrong)


def test_what_is_right_has_no_faults():
    assert said("pods", POD) == []
    assert said("deployments.apps", DEPLOYMENT) == []
    assert said("services", SERVICE) == []


C = "spec.containers.0."
PODS = [
    (C + "image", None, "spec.containers[0].image: Required value"),
    (
        C + "ports",
        [{"containerPort": 70000}],
        (
            "spec.containers[0].ports[0].containerPort: Invalid value: 70000: must be between 1 "
            "and 65535, inclusive"
        ),
    ),
    (
        C + "volumeMounts",
        [{"name": "x", "mountPath": "/x"}],
        'spec.containers[0].volumeMounts[0].name: Not found: "x"',
    ),
    (
        C + "resources",
        {"limits": {"cpu": 1}, "requests": {"cpu": 2}},
        (
            'spec.containers[0].resources.requests: Invalid value: "2": must be less than or '
            "equal to cpu limit of 1"
        ),
    ),
    (
        C + "livenessProbe",
        {"periodSeconds": 1},
        "spec.containers[0].livenessProbe: Required value: must specify a handler type",
    ),
    (
        "spec.restartPolicy",
        "Sometimes",
        (
            'spec.restartPolicy: Unsupported value: "Sometimes": supported values: "Always", '
            '"OnFailure", "Never"'
        ),
    ),
    ("metadata.labels", {"a b": "x"}, "metadata.labels: Invalid value: "),
]


@pytest.mark.parametrize(("path", "value", "words"), PODS, ids=[one[0] for one in PODS])
def test_a_pod_names_the_field(path, value, words):
    (found,) = said("pods", put(POD, path, value))
    assert found.startswith(words)


def test_all_faults_are_told_at_once():
    broken = put(put(POD, "metadata.name", "X_1"), C + "image", None)
    assert [one.partition(":")[0] for one in said("pods", broken)] == [
        "metadata.name",
        "spec.containers[0].image",
    ]


def test_a_selector_fits_its_template_and_stays():
    assert said("deployments.apps", put(DEPLOYMENT, "spec.selector.matchLabels.app", "x")) == [
        (
            'spec.template.metadata.labels: Invalid value: map[string]string{"app":"web"}: '
            "`selector` does not match template `labels`"
        )
    ]
    other = put(
        put(DEPLOYMENT, "spec.selector.matchLabels.app", "x"),
        "spec.template.metadata.labels.app",
        "x",
    )
    assert said("deployments.apps", other, DEPLOYMENT) == [
        (
            'spec.selector: Invalid value: v1.LabelSelector{MatchLabels:map[string]string{"app":"x"'
            "}, MatchExpressions:[]v1.LabelSelectorRequirement(nil)}: field is immutable"
        )
    ]


def test_a_running_pod_changes_its_image_and_little_else():
    assert said("pods", put(POD, C + "image", "other"), POD) == []
    (found,) = said("pods", put(POD, C + "ports", [{"containerPort": 80}]), POD)
    assert found.startswith("spec: Forbidden: pod updates may not change fields other than")
    assert "+ spec.containers[0].ports" in found


def test_names_of_services_are_stricter():
    (found,) = said("services", put(SERVICE, "metadata.name", "nginx-NodePort"))
    assert found.startswith(
        'metadata.name: Invalid value: "nginx-NodePort": a DNS-1035 label must consist of'
    )
    two = put(SERVICE, "spec.ports", [{"port": 80}, {"port": 81}])
    assert said("services", two) == [
        "spec.ports[0].name: Required value",
        "spec.ports[1].name: Required value",
    ]
