"""Kinds and fields that need a controller or an admission plugin to have an effect."""

import base64
from unittest.mock import Mock

import pytest

from labkit.base.errors import Unsupported
from labkit.daemon.kube.kubelet.mounts import PodMounts
from labkit.daemon.kube.kubelet.volumes import Volumes
from tests.unit.cluster.kube.control_plane import CONTAINERS, MERGE, template

pytestmark = pytest.mark.long

ROLES = "clusterroles.rbac.authorization.k8s.io"
BOOKS = {"apiGroups": ["a.test"], "resources": ["books"], "verbs": ["get"]}
NEAR_TEAM = (
    "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
    "[{topologyKey: zone, labelSelector: {}, namespaceSelector: {matchLabels: {team: a}}}]}}"
)
SET = f"spec: {{selector: {{matchLabels: {{app: a}}}}, {template()}}}"


async def test_a_replication_controller_keeps_its_pods_and_scales(plane):
    key = "replicationcontrollers/default/a"
    await plane.create(
        "pods/default/other", f"metadata: {{labels: {{app: b}}}}, spec: {{{CONTAINERS}}}"
    )
    assert await plane.create(key, f"spec: {{replicas: 2, {template()}}}") == []
    assert len(plane.pods()) == 3
    await plane.patch(key, "spec: {replicas: 0}", "scale")
    assert plane.pods() == ["pods/default/other"]


async def test_a_scale_has_the_whole_selector(plane):
    selector = "{matchExpressions: [{key: app, operator: In, values: [a, b]}]}"
    await plane.create(
        "replicasets.apps/default/a", f"spec: {{selector: {selector}, {template()}}}"
    )
    response = await plane.client.get(plane.path("replicasets.apps/default/a") + "/scale")
    assert (await response.json())["status"]["selector"] == "app in (a,b)"


async def test_a_role_for_view_reaches_edit_and_admin_until_it_is_deleted(plane):
    def holders():
        return {
            role.key.split("/")[1]
            for role in plane.view.every(ROLES)
            if BOOKS in role.value["rules"]
        }

    label = "{rbac.authorization.k8s.io/aggregate-to-view: 'true'}"
    await plane.create(f"{ROLES}/books", f"metadata: {{labels: {label}}}, rules: [{BOOKS}]")
    assert holders() == {"books", "view", "edit", "admin"}
    await plane.delete(f"{ROLES}/books")
    assert not holders()


async def test_a_token_secret_authenticates_until_it_or_its_account_is_deleted(plane):
    secret, account = "secrets/default/token", "serviceaccounts/default/bot"
    fields = "metadata: {annotations: {kubernetes.io/service-account.name: bot}}"
    await plane.create(account)
    for deleted in (secret, account):
        await plane.create(secret, f"{fields}, type: kubernetes.io/service-account-token")
        token = base64.b64decode(plane.view.value(secret)["data"]["token"]).decode()
        await plane.settle(400 * 86400)
        assert plane.tokens.read(token).name == "system:serviceaccount:default:bot"
        assert plane.tokens.review(token, ["vault"]) == (None, [])
        await plane.delete(deleted)
        assert (plane.view.get(secret), plane.tokens.read(token)) == (None, None)


async def test_an_ephemeral_volume_has_a_claim_for_the_life_of_its_pod(plane):
    claim = "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}"
    volume = f"{{name: tmp, ephemeral: {{volumeClaimTemplate: {{{claim}}}}}}}"
    spec, key = (
        f"spec: {{{CONTAINERS}, volumes: [{volume}]}}",
        "persistentvolumeclaims/default/a-tmp",
    )
    await plane.create("nodes/n")
    assert await plane.create("pods/default/a", spec) == []
    assert plane.view.value(key)["status"]["phase"] == "Bound"
    await plane.delete("pods/default/a", gracePeriodSeconds=0)
    assert plane.view.get(key) is None
    await plane.create(key, claim)
    await plane.create("pods/default/a", spec)
    assert "pod is not owner" in str(plane.view.value("pods/default/a")["status"])


async def test_a_gated_pod_can_be_narrowed_and_is_bound_only_without_its_gates(plane):
    pod, target = "pods/default/a", "target: {name: n}"
    await plane.create("nodes/n")
    await plane.create(
        pod, f"spec: {{{CONTAINERS}, schedulerName: x, schedulingGates: [{{name: a}}]}}"
    )
    assert plane.view.value(pod)["status"]["conditions"][0]["reason"] == "SchedulingGated"
    assert "non-empty .spec.schedulingGates" in (await plane.create(pod, target, "binding"))[0]
    assert "only deletion" in (await plane.patch(pod, "spec: {schedulingGates: [{name: b}]}"))[0]
    assert await plane.patch(pod, "spec: {nodeSelector: {disk: ssd}}") == []
    assert await plane.patch(pod, "spec: {nodeSelector: {disk: hdd}}") != []
    assert await plane.patch(pod, "spec: {schedulingGates: null}") == []
    assert await plane.create(pod, target, "binding") == []
    assert plane.view.value(pod)["status"]["conditions"][0]["status"] == "True"


async def test_foreground_deletion_keeps_a_deployment_until_its_pods_are_gone(plane):
    key = "deployments.apps/default/a"
    await plane.create(key, SET)
    (pod,) = plane.pods()
    await plane.patch(pod, "metadata: {finalizers: [a.test/hold]}")
    await plane.delete(key, propagationPolicy="Foreground")
    await plane.settle(1)
    assert plane.view.get(key) is not None
    await plane.patch(pod, "metadata: {finalizers: null}")
    for _ in range(2):
        await plane.settle(1)
    assert (plane.view.get(key), plane.view.count("replicasets.apps"), plane.pods()) == (
        None,
        0,
        [],
    )


async def test_a_stateful_set_adopts_its_orphaned_revision_and_pods(plane):
    key = "statefulsets.apps/default/a"
    await plane.create(key, SET)
    await plane.delete(key, propagationPolicy="Orphan")
    await plane.create(key, SET)
    owned = [*plane.view.every("controllerrevisions.apps"), *plane.view.every("pods")]
    uids = [obj.value["metadata"]["ownerReferences"][0]["uid"] for obj in owned]
    assert uids == [plane.view.value(key)["metadata"]["uid"]] * 2


async def test_a_quota_counts_the_largest_init_container(plane):
    await plane.create("resourcequotas/default/q", "spec: {hard: {cpu: '1'}}")
    container = "[{name: %s, image: i, resources: {requests: {cpu: %s}}}]"
    spec = (
        f"spec: {{containers: {container % ('c', '100m')}, initContainers: {container % ('i', 2)}}}"
    )
    assert "requested: cpu=2," in (await plane.create("pods/default/a", spec))[0]


async def test_the_global_default_priority_class_applies(plane):
    await plane.create("priorityclasses.scheduling.k8s.io/usual", "value: 7, globalDefault: true")
    await plane.create("pods/default/a", f"spec: {{{CONTAINERS}}}")
    assert plane.view.value("pods/default/a")["spec"]["priority"] == 7


async def test_both_groups_serve_the_same_events(plane):
    path = "/apis/events.k8s.io/v1/namespaces/default/events"
    event = {"apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": {"name": "e"}}
    event |= {"note": "one", "regarding": {"name": "a"}}
    assert (await (await plane.client.post(path, json=event)).json()).items() >= {
        "note": "one",
        "apiVersion": "events.k8s.io/v1",
    }.items()
    await plane.client.patch(f"{path}/e", json={"note": "two"}, headers=MERGE)
    assert plane.view.value("events/default/e")["message"] == "two"
    for name, notes in (("a", ["two"]), ("b", [])):
        response = await plane.client.get(path, params={"fieldSelector": f"regarding.name={name}"})
        events = await response.json()
        assert events["apiVersion"] == "events.k8s.io/v1"
        assert [item["note"] for item in events["items"]] == notes


async def test_a_custom_resource_scales_at_the_path_of_its_definition(plane):
    schema = "{openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}"
    scale = "{scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}"
    version = f"{{name: v1, served: true, storage: true, schema: {schema}, subresources: {scale}}}"
    names = "group: a.test, scope: Cluster, names: {plural: herds, kind: Herd}"
    definition = "customresourcedefinitions.apiextensions.k8s.io/herds.a.test"
    assert await plane.create(definition, f"spec: {{{names}, versions: [{version}]}}") == []
    await plane.create("herds.a.test/a", "spec: {size: 1}")
    assert await plane.patch("herds.a.test/a", "spec: {replicas: 3}", "scale") == []
    assert plane.view.value("herds.a.test/a")["spec"] == {"size": 3}


async def test_a_claim_binds_only_to_a_volume_that_its_selector_matches(plane):
    common = "storageClassName: '', accessModes: [ReadWriteOnce]"
    for name, size in (("small", 1), ("large", 2)):
        spec = f"{common}, capacity: {{storage: {size}Gi}}, hostPath: {{path: /{name}}}"
        fields = f"metadata: {{labels: {{size: {name}}}}}, spec: {{{spec}}}"
        assert await plane.create(f"persistentvolumes/{name}", fields) == []
    bound = {}
    for size in ("huge", "large"):
        key, request = f"persistentvolumeclaims/default/{size}", "{requests: {storage: 1Gi}}"
        selector = f"{{matchLabels: {{size: {size}}}}}"
        await plane.create(key, f"spec: {{{common}, selector: {selector}, resources: {request}}}")
        bound[size] = plane.view.value(key)["spec"].get("volumeName")
    assert bound == {"huge": None, "large": "large"}


async def test_a_definition_takes_its_objects_along(plane):
    key = "customresourcedefinitions.apiextensions.k8s.io/spans.a.test"
    schema = "{openAPIV3Schema: {type: object}}"
    version = f"{{name: v1, served: true, storage: true, schema: {schema}}}"
    names = "{plural: spans, kind: Span}"
    spec = f"group: a.test, scope: Cluster, names: {names}, versions: [{version}]"
    assert await plane.create(key, f"spec: {{{spec}}}") + await plane.create("spans.a.test/a") == []
    assert "finalizers" not in plane.view.value(key)["metadata"]
    await plane.delete(key)
    assert (plane.view.get(key), plane.view.get("spans.a.test/a")) == (None, None)


async def test_a_quota_for_cross_namespace_affinity_counts_only_such_pods(plane):
    scope = "{matchExpressions: [{scopeName: CrossNamespacePodAffinity, operator: Exists}]}"
    quota = f"spec: {{hard: {{pods: 0}}, scopeSelector: {scope}}}"
    await plane.create("resourcequotas/default/a", quota)
    assert await plane.create("pods/default/a", f"spec: {{{CONTAINERS}}}") == []
    (refusal,) = await plane.create("pods/default/b", f"spec: {{{CONTAINERS}, {NEAR_TEAM}}}")
    assert "exceeded quota" in refusal


async def add_nodes(plane, *zones):
    status = "{capacity: {pods: 9}, conditions: [{type: Ready, status: 'True'}]}"
    for zone in zones:
        fields = f"metadata: {{labels: {{zone: {zone}}}}}, status: {status}"
        assert await plane.create(f"nodes/{zone}", fields) == []


async def test_source_ranges_are_refused_unless_an_earlier_release_stored_them(plane, monkeypatch):
    key, ranges = "services/default/web", "loadBalancerSourceRanges: [203.0.113.0/24]"
    spec = "spec: {{type: LoadBalancer, ports: [{{port: 80}}], {}}}".format
    assert "NetworkPolicy" in (await plane.create(key, spec(ranges)))[0]
    await plane.create(key, spec("loadBalancerSourceRanges: [0.0.0.0/0]"))
    assert "NetworkPolicy" in (await plane.patch(key, spec(ranges)))[0]
    with monkeypatch.context() as earlier:
        verbs = "labkit.cluster.kube.apiserver.registry.verbs"
        earlier.setattr(f"{verbs}.unenforceable_causes", lambda *_: [])
        await plane.patch(key, spec(ranges))
    await plane.patch(key, "spec: {selector: {app: web}}")
    stored = plane.view.value(key)["spec"]
    assert (stored["selector"], len(stored["loadBalancerSourceRanges"])) == ({"app": "web"}, 1)


@pytest.mark.parametrize(
    ("field", "scheduled"), [("matchLabelKeys", "ac"), ("mismatchLabelKeys", "ab")]
)
async def test_label_keys_narrow_an_anti_affinity_to_a_pods_own_values(plane, field, scheduled):
    await add_nodes(plane, "east")
    term = f"{{topologyKey: zone, labelSelector: {{}}, {field}: [version]}}"
    rule = f"podAntiAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: [{term}]}}"
    for name, version in (("a", "v1"), ("b", "v1"), ("c", "v2")):
        fields = f"metadata: {{labels: {{version: {version}}}}}, "
        fields += f"spec: {{{CONTAINERS}, affinity: {{{rule}}}}}"
        assert await plane.create(f"pods/default/{name}", fields) == []
    specs = {name: plane.view.value(f"pods/default/{name}")["spec"] for name in "abc"}
    assert "".join(name for name, spec in specs.items() if "nodeName" in spec) == scheduled


async def test_pod_affinity_selects_namespaces_by_their_labels(plane):
    await add_nodes(plane, "east", "west")
    await plane.create("namespaces/other")
    await plane.create("pods/other/db", f"spec: {{{CONTAINERS}, nodeName: west}}")
    await plane.create("pods/default/web", f"spec: {{{CONTAINERS}, {NEAR_TEAM}}}")
    assert "nodeName" not in plane.view.value("pods/default/web")["spec"]
    await plane.patch("namespaces/other", "metadata: {labels: {team: a}}")
    assert plane.view.value("pods/default/web")["spec"]["nodeName"] == "west"


@pytest.mark.parametrize(
    ("options", "scheduled"),
    [("", 3), ("nodeAffinityPolicy: Ignore", 1), ("minDomains: 2", 1)],
)
async def test_a_spread_counts_the_nodes_that_its_pod_may_use(plane, options, scheduled):
    await add_nodes(plane, "east", "west")
    rule = "maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {}"
    spec = f"nodeSelector: {{zone: east}}, topologySpreadConstraints: [{{{rule}, {options}}}]"
    for name in "abc":
        assert await plane.create(f"pods/default/{name}", f"spec: {{{CONTAINERS}, {spec}}}") == []
    assert sum("nodeName" in plane.view.value(key)["spec"] for key in plane.pods()) == scheduled


@pytest.mark.parametrize(("source", "mode"), [({}, "rw"), ({"readOnly": True}, "ro")])
def test_a_read_only_claim_is_mounted_read_only(source, mode):
    node = Mock(resolve_volume=lambda *_: {"name": "v", "hostPath": {"path": "/data"}})
    mounts = PodMounts(node, Mock(source=lambda *_: "/data"), lambda _: Mock(pod_ip=""), Mock())
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": "c", **source}}
    pod = {"metadata": {"uid": "u", "name": "p"}, "spec": {"volumes": [volume]}}
    container = {"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    assert mounts.binds(pod, container, 0, {})[0] == f"/data:/v:{mode}"


@pytest.mark.parametrize("source", ["gitRepo", "nfs"])
def test_the_kubelet_names_a_volume_type_that_it_lacks(source):
    with pytest.raises(Unsupported, match=f"does not support {source} volumes"):
        Volumes(Mock()).source({"metadata": {"uid": "u"}}, {"name": "v", source: {}})


async def test_a_runtime_class_gives_its_pods_overhead_and_placement(plane):
    pod, fields = "pods/default/p", f"spec: {{runtimeClassName: kata, {CONTAINERS}}}"
    assert 'RuntimeClass "kata" not found' in (await plane.create(pod, fields))[0]
    [warning] = await plane.create(
        "runtimeclasses.node.k8s.io/kata",
        "handler: runc, overhead: {podFixed: {cpu: 250m}}, scheduling: {nodeSelector: {vm: fast}}",
    )
    assert warning.startswith("handler is stored but has no effect")
    conflicting = fields.replace("runtime", "nodeSelector: {vm: slow}, runtime")
    assert "conflict: runtimeClass.scheduling" in (await plane.create(pod, conflicting))[0]
    await plane.create(pod, fields)
    spec = plane.view.value(pod)["spec"]
    assert (spec["overhead"], spec["nodeSelector"]) == ({"cpu": "250m"}, {"vm": "fast"})


async def test_an_edited_root_ca_is_restored(plane):
    key = "configmaps/default/kube-root-ca.crt"
    await plane.patch(key, "data: {ca.crt: other, more: text}")
    assert plane.view.value(key)["data"] == {"ca.crt": "CA"}


async def test_a_load_balancer_of_another_class_keeps_its_address(plane):
    key, status = "services/default/s", {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}
    await plane.create(
        key, "spec: {type: LoadBalancer, loadBalancerClass: a.test/b, ports: [{port: 80}]}"
    )
    await plane.patch(key, f"status: {status}", "status")
    assert plane.view.value(key)["status"]["loadBalancer"]["ingress"][0]["ip"] == "203.0.113.1"


async def test_replacing_a_pods_tolerations_keeps_the_default_ones(plane):
    key = "pods/default/p"
    await plane.create(key, f"spec: {{{CONTAINERS}}}")
    assert not await plane.patch(key, "spec: {tolerations: [{key: gpu, operator: Exists}]}")
    assert len(plane.view.value(key)["spec"]["tolerations"]) == 3


async def test_an_ip_address_is_named_by_its_address(plane):
    parent = "spec: {parentRef: {resource: services, name: s}}"
    await plane.create("ipaddresses.networking.k8s.io/fd00::1", parent)
    await plane.create("ipaddresses.networking.k8s.io/web", parent)
    assert plane.view.count("ipaddresses.networking.k8s.io") == 1
