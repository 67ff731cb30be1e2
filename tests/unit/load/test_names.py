"""The workload and the Service that a name means, and the workloads at which a run can aim."""

from unittest.mock import AsyncMock, Mock

import pytest

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, GATEWAYS, HTTP_ROUTES
from labkit.load.kube_subject import KubeSubject
from labkit.load.names import parse_name, resolve_aims


def named(name, spec, **metadata):
    return {"metadata": {"name": name, "uid": name, **metadata}, "spec": spec}


def workload(name, tier="front"):
    return named(name, {"template": {"metadata": {"labels": {"app": name, "tier": tier}}}})


def service(name, labels=None, **selector):
    spec = {"selector": selector, "clusterIP": f"{name}.ip", "ports": [{"port": 80}]}
    return named(name, spec, labels=labels or {})


def rule(path, backend, kind="PathPrefix"):
    matches = [{"path": {"type": kind, "value": path}}]
    return {"matches": matches, "backendRefs": [{"name": backend}]}


RULES = [rule("/shop", "shop"), rule("/shop/db", "db"), rule("/", "first", "Exact")]
LISTENERS = [
    {"name": "https", "protocol": "HTTPS", "port": 443},
    {"name": "http", "protocol": "HTTP", "port": 8080},
]
OBJECTS = {
    "deployments.apps": [workload("web"), workload("canary"), workload("worker", "back")],
    "statefulsets.apps": [workload("db", "back")],
    "services": [
        service("first", app="web"),
        service("shop", app="web"),
        service("both", tier="front"),
        service("db", app="db"),
        service("none", app="none"),
        service("edge-nginx", {GATEWAY_NAME_LABEL: "edge"}),
    ],
    HTTP_ROUTES: [
        named("shop", {"parentRefs": [{"name": "edge"}], "hostnames": ["*.test"], "rules": RULES})
    ],
    GATEWAYS: [named("edge", {"listeners": LISTENERS})],
}


async def subject_for(text, path="/", objects=OBJECTS):
    cluster = Mock(objects=AsyncMock(side_effect=lambda resource, _: objects.get(resource, [])))
    subject = KubeSubject(cluster, "default")
    await subject.resolve(parse_name(text), path, "")
    return subject


async def resolve(text, path="/"):
    subject = await subject_for(text, path)
    return subject.name, (await subject.target(0)).name


@pytest.mark.parametrize("kind", ["", "deploy/", "Deployment/", "deployments.v1.apps/"])
async def test_a_deployment_is_reached_through_its_first_service(kind):
    assert await resolve(f"{kind}web") == ("deployment/web", "first")


@pytest.mark.parametrize("kind", ["", "svc/", "service/", "Services/"])
async def test_a_service_leads_to_its_deployment(kind):
    assert await resolve(f"{kind}shop") == ("deployment/web", "shop")


@pytest.mark.parametrize("text", ["db", "sts/db", "svc/db"])
async def test_a_stateful_set_can_get_the_requests(text):
    assert await resolve(text) == ("statefulset/db", "db")


@pytest.mark.parametrize("text", ["httproute/shop", "gateway/edge"])
@pytest.mark.parametrize(
    ("path", "name"),
    [("/", "deployment/web"), ("/shop/dbs", "deployment/web"), ("/shop/db?a", "statefulset/db")],
)
async def test_a_route_leads_through_its_gateway_to_the_longest_match(text, path, name):
    subject = await subject_for(text, path)
    target = await subject.target(0)
    assert (subject.name, subject.route) == (name, "httproute/shop")
    assert (target.host, target.port, target.name) == ("edge-nginx.ip", 8080, "any.test")


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("svc/both", "selects deployment/web, deployment/canary"),
        ("svc/none", "selects none"),
        ("svc/web", 'services "web" not found'),
        ("deploy/shop", 'deployments.apps "shop" not found'),
        ("worker", "no Service selects its Pods"),
        ("httproute/shop", "no rule of the route sends /other"),
        ("gateway/absent", "there is no route"),
        ("job/db", "the kind must be one of"),
    ],
)
async def test_a_name_without_exactly_one_reachable_workload_is_refused(text, reason):
    with pytest.raises(LabkitError, match=reason):
        await resolve(text, "/other")


async def test_a_stateful_sets_new_pod_is_a_new_replica_and_has_its_volumes():
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in ("data", "cache", "settings")]
    volumes = [
        {"name": "data", "persistentVolumeClaim": {}},
        {"name": "cache", "emptyDir": {}},
        {"name": "settings", "configMap": {}},
    ]
    containers = [{"name": "metrics", "image": "m"}, {"name": "db", "volumeMounts": mounts}]
    owners = [{"name": "db", "uid": "db", "controller": True}]
    spec = {"containers": containers, "volumes": volumes}
    pod = named("db-0", spec, ownerReferences=owners, creationTimestamp="")
    subject = await subject_for("web", objects={**OBJECTS, "pods": [pod]})
    [first] = (await subject.observe())["statefulset/db"].states
    pod["metadata"]["uid"] = "another"
    [second] = (await subject.observe())["statefulset/db"].states
    assert (first.name, second.name, second.object_name) == ("db-0", "db-0 #2", "db-0")
    assert first.mounts == (("/data", "lasting"), ("/cache", "replica"))


WORKLOADS = ["deployment/web", "deployment/db", "statefulset/db", "shop_db"]


@pytest.mark.parametrize(
    ("words", "aims"),
    [
        (["web"], ["deployment/web"]),
        (["sts/db", "all"], ["statefulset/db", "deployment/web", "deployment/db", "shop_db"]),
        (["service/shop_db", "shop_db"], ["shop_db"]),
    ],
)
def test_an_aim_is_a_workload_with_or_without_its_kind(words, aims):
    assert resolve_aims(words, WORKLOADS) == aims


@pytest.mark.parametrize(("word", "reason"), [("db", "ambiguous"), ("sts/web", "no workload")])
def test_an_aim_must_name_one_workload(word, reason):
    with pytest.raises(LabkitError, match=reason):
        resolve_aims([word], WORKLOADS)
