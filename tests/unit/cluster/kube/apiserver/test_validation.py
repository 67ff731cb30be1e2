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


def field_errors(name, value, before=None):
    resource = CATALOG.get(name)
    kind = {"apiVersion": resource.api_version, "kind": resource.kind}
    after = read(resource, {**kind, **value})[0]
    old = read(resource, {**kind, **before})[0] if before else None
    return [f"{error.field}: {error.message}" for error in validate(resource, after, old)]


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
    pods = CATALOG.get("pods")
    parsed = read(pods, put(POD, "spec.containers.0.lifecycle", {"stopSignal": "SIGINT"}))[0]
    assert parsed["spec"]["containers"][0]["lifecycle"] == {}


def test_a_stateful_sets_template_is_checked_with_the_volumes_of_its_claims():
    broken = put(DEPLOYMENT, "spec.template.spec.containers", None)
    assert field_errors("statefulsets.apps", broken) == [
        "spec.template.spec.containers: Required value"
    ]
    mounts = [{"name": "data", "mountPath": "/data"}]
    mounting = put(DEPLOYMENT, "spec.template.spec.containers.0.volumeMounts", mounts)
    assert len(field_errors("statefulsets.apps", mounting)) == 1
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = [{"metadata": {"name": "data"}, "spec": spec}]
    assert not field_errors("statefulsets.apps", put(mounting, "spec.volumeClaimTemplates", claims))


def test_a_wrong_type_is_reported_with_its_field():
    wrong = put(POD, "spec.containers.0.command", [True])
    with pytest.raises(ValueError, match="bool into Go struct field Container"):
        field_errors("pods", wrong)


def test_valid_objects_have_no_errors():
    assert field_errors("pods", POD) == []
    assert field_errors("deployments.apps", DEPLOYMENT) == []
    assert field_errors("services", SERVICE) == []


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


@pytest.mark.parametrize(("path", "value", "args"), PODS, ids=[pod[0] for pod in PODS])
def test_an_invalid_pod_gives_an_error_that_names_the_field(path, value, args):
    (error,) = field_errors("pods", put(POD, path, value))
    assert error.startswith(args)


def test_all_errors_are_reported_at_once():
    broken = put(put(POD, "metadata.name", "X_1"), C + "image", None)
    assert [error.partition(":")[0] for error in field_errors("pods", broken)] == [
        "metadata.name",
        "spec.containers[0].image",
    ]


def test_a_selector_must_match_its_template_and_is_immutable():
    assert field_errors(
        "deployments.apps", put(DEPLOYMENT, "spec.selector.matchLabels.app", "x")
    ) == [
        (
            'spec.template.metadata.labels: Invalid value: {"app":"web"}: '
            "`selector` does not match template `labels`"
        )
    ]
    other = put(
        put(DEPLOYMENT, "spec.selector.matchLabels.app", "x"),
        "spec.template.metadata.labels.app",
        "x",
    )
    assert field_errors("deployments.apps", other, DEPLOYMENT) == [
        'spec.selector: Invalid value: {"matchLabels":{"app":"x"}}: field is immutable'
    ]


def test_a_pod_update_may_change_the_image_but_not_the_ports():
    assert field_errors("pods", put(POD, C + "image", "other"), POD) == []
    (error,) = field_errors("pods", put(POD, C + "ports", [{"containerPort": 80}]), POD)
    assert error.startswith("spec: Forbidden: pod updates may not change fields other than")
    assert "+ spec.containers[0].ports" in error


def test_a_service_needs_a_dns_label_name_and_names_for_multiple_ports():
    (error,) = field_errors("services", put(SERVICE, "metadata.name", "nginx-NodePort"))
    assert error.startswith(
        'metadata.name: Invalid value: "nginx-NodePort": a lowercase RFC 1123 label must consist of'
    )
    two = put(SERVICE, "spec.ports", [{"port": 80}, {"port": 81}])
    assert field_errors("services", two) == [
        "spec.ports[0].name: Required value",
        "spec.ports[1].name: Required value",
    ]
