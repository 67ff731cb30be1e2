"""The API over HTTP: pages, selectors, watches and their end, versions that clash."""

import asyncio
import base64
import json
import random

import pytest
from aiohttp.test_utils import TestClient, TestServer
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore
from tests.unit.cluster.kube.control_plane import CONTAINERS, ControlPlane, template

pytestmark = pytest.mark.long

MAPS = "/api/v1/namespaces/default/configmaps"
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"}


@pytest.fixture
async def cluster():
    return await Cluster.open(MemoryStore(), random.Random(7))


@pytest.fixture
async def api(cluster):
    async with TestClient(TestServer(KubeApi(cluster).app())) as client:
        yield client


async def make(api, *names, **labels):
    for name in names:
        metadata = {"name": name, "labels": labels}
        answer = await api.post(MAPS, json={"metadata": metadata, "data": {"k": name}})
        assert answer.status == 201


async def get(api, path, status=200, **query):
    answer = await api.get(path, params=query)
    assert answer.status == status, await answer.text()
    return await answer.json()


def names(response):
    return [item["metadata"]["name"] for item in response["items"]]


async def test_a_paginated_list_is_a_consistent_snapshot(api):
    await make(api, "a", "b", "c", "d", "e")
    first = await get(api, MAPS, limit=2)
    assert (names(first), first["metadata"]["remainingItemCount"]) == (["a", "b"], 3)
    await make(api, "cc")
    await api.delete(f"{MAPS}/d")
    second = await get(api, MAPS, limit=2, **{"continue": first["metadata"]["continue"]})
    third = await get(api, MAPS, limit=2, **{"continue": second["metadata"]["continue"]})
    assert names(second) + names(third) == ["c", "d", "e"]
    assert "continue" not in third["metadata"]


async def test_label_and_field_selectors_filter_a_list(api):
    await make(api, "a", app="web", tier="front")
    await make(api, "b", app="db")
    for selector, desired in (
        ("app=web", ["a"]),
        ("app!=web", ["b"]),
        ("app in (web, db),tier", ["a"]),
        ("!tier", ["b"]),
    ):
        assert names(await get(api, MAPS, labelSelector=selector)) == desired
    assert names(await get(api, MAPS, fieldSelector="metadata.name=b")) == ["b"]
    refused = await get(api, MAPS, 400, fieldSelector="data.k=a")
    assert "field label not supported: data.k" in refused["message"]


async def test_a_watch_begins_after_its_list(api):
    await make(api, "a", app="web")
    version = (await get(api, MAPS))["metadata"]["resourceVersion"]
    query = {"watch": "true", "resourceVersion": version, "labelSelector": "app=web"}
    answer = await api.get(MAPS, params=query)
    await make(api, "b", app="db")
    await make(api, "c", app="web")
    moved = {"metadata": {"labels": {"app": "db"}}}
    merge = {"Content-Type": "application/merge-patch+json"}
    await api.patch(f"{MAPS}/a", data=json.dumps(moved), headers=merge)
    observed = [json.loads(await answer.content.readline()) for _ in range(2)]
    assert [(entry["type"], entry["object"]["metadata"]["name"]) for entry in observed] == [
        ("ADDED", "c"),
        ("DELETED", "a"),
    ]


async def test_a_watch_from_a_compacted_version_gets_410(cluster, api):
    cluster.registry.history = WatchHistory(kept_max=3)
    cluster.registry.history.reset(cluster.view.revision)
    version = (await get(api, MAPS))["metadata"]["resourceVersion"]
    await make(api, "a", "b", "c", "d", "e")
    answer = await api.get(MAPS, params={"watch": "true", "resourceVersion": version})
    event = json.loads(await answer.content.readline())
    assert (event["type"], event["object"]["code"]) == ("ERROR", 410)
    assert await answer.content.read() == b""


async def test_a_too_large_resource_version_gets_504(api):
    refused = await get(api, MAPS, 504, resourceVersion="99999")
    assert refused["message"].startswith("Timeout: Too large resource version: 99999, current: ")


async def test_a_stale_update_conflicts(api):
    await make(api, "a")
    old = await get(api, f"{MAPS}/a")
    for status in (200, 409):
        answer = await api.put(f"{MAPS}/a", json={**old, "data": {"k": str(status)}})
        assert answer.status == status
    assert "the object has been modified" in (await answer.json())["message"]


async def test_a_dry_run_leaves_no_trace(api):
    body = {"metadata": {"generateName": "x-"}, "spec": {"ports": [{"port": 80}]}}
    path = "/api/v1/namespaces/default/services"
    before = names(await get(api, path))
    answer = await api.post(path, params={"dryRun": "All"}, json=body)
    created = await answer.json()
    assert answer.status == 201
    assert created["spec"]["clusterIP"]
    assert created["metadata"]["name"].startswith("x-")
    assert names(await get(api, path)) == before


async def test_unknown_fields_are_refused_warned_about_or_ignored(api):
    body = {"metadata": {"name": "a"}, "dat": {}}
    answer = await api.post(MAPS, params={"fieldValidation": "Strict"}, json=body)
    assert answer.status == 400
    assert 'strict decoding error: unknown field "dat"' in (await answer.json())["message"]
    answer = await api.post(MAPS, params={"fieldValidation": "Warn"}, json=body)
    assert (answer.status, answer.headers["Warning"]) == (201, '299 - "unknown field \\"dat\\""')


async def test_a_table_has_the_rows_of_the_list(api):
    await make(api, "a", "b")
    answer = await api.get(MAPS, headers=TABLE)
    table = await answer.json()
    assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "Data", "Age"]
    assert [row["cells"][:2] for row in table["rows"]] == [["a", 1], ["b", 1]]


async def test_an_object_with_finalizers_waits_for_them(api):
    metadata = {"name": "a", "finalizers": ["lab.test/held"]}
    await api.post(MAPS, json={"metadata": metadata})
    answer = await api.delete(f"{MAPS}/a")
    assert "deletionTimestamp" in (await answer.json())["metadata"]
    merge = {"Content-Type": "application/merge-patch+json"}
    free = json.dumps({"metadata": {"finalizers": None}})
    answer = await api.patch(f"{MAPS}/a", data=free, headers=merge)
    assert "finalizers" not in (await answer.json())["metadata"]  # or kubectl says "no change"
    assert (await get(api, f"{MAPS}/a", 404))["reason"] == "NotFound"


@pytest.mark.parametrize(
    "body",
    [
        None,
        [],
        "text",
        {"apiVersion": 1},
        {"kind": []},
        {"metadata": "name"},
        {"metadata": {"name": 5}},
        {"metadata": {"name": "a"}, "data": {"k": 1}},
        {"metadata": {"name": "a", "labels": [None]}},
    ],
)
async def test_a_malformed_body_is_a_client_error(api, body):
    answer = await api.post(MAPS, json=body)
    assert answer.status == 400
    await make(api, "there")
    for form in ("merge-patch+json", "strategic-merge-patch+json", "apply-patch+yaml"):
        headers = {"Content-Type": f"application/{form}"}
        text = json.dumps(body)
        answer = await api.patch(f"{MAPS}/there", data=text, headers=headers)
        assert answer.status < 500


@pytest.mark.parametrize(
    "query", ["limit=x", "limit=inf", "resourceVersion=-nan&watch=true", "continue=zz"]
)
async def test_an_invalid_query_is_a_bad_request(api, query):
    answer = await api.get(f"{MAPS}?{query}")
    assert (answer.status, (await answer.json())["reason"]) == (400, "BadRequest")


@pytest.mark.parametrize(
    ("value", "is_watch"), [("True", True), ("1", True), ("False", False), ("0", False)]
)
async def test_boolean_parameters_are_read_as_pythons_client_sends_them(api, value, is_watch):
    await make(api, "first")
    query = {"watch": value, "fieldSelector": "metadata.name=first"}
    async with api.get(MAPS, params=query) as response:
        document = json.loads(await response.content.readline())
    assert (document.get("type") == "ADDED") == is_watch


async def test_concurrent_evictions_respect_the_disruption_budget(cluster, api):
    selector = {"matchLabels": {"app": "web"}}
    budget = {"metadata": {"name": "web"}, "spec": {"selector": selector, "minAvailable": 2}}
    await cluster.create("poddisruptionbudgets.policy", budget)
    for number in range(3):
        container = {"name": "c", "image": "i"}
        metadata = {"name": f"web-{number}", "labels": {"app": "web"}}
        await cluster.create("pods", {"metadata": metadata, "spec": {"containers": [container]}})
        ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        await cluster.commit([Write(f"pods/default/web-{number}", {"status": ready})])
    paths = [f"/api/v1/namespaces/default/pods/web-{number}/eviction" for number in range(3)]
    answers = await asyncio.gather(*(api.post(path, json={}) for path in paths))
    assert sorted(answer.status for answer in answers) == [201, 429, 429]
    # With that header kubectl would ask again by itself and say nothing.
    assert not any("Retry-After" in answer.headers for answer in answers)


async def test_a_list_continues_at_the_current_revision_after_five_minutes():
    async with ControlPlane.open() as plane:
        api = plane.client
        await make(api, "a", "b", "c")
        token = (await get(api, MAPS, limit=1))["metadata"]["continue"]
        await make(api, "bb")
        await plane.settle(302)
        refused = await get(api, MAPS, 410, limit=3, **{"continue": token})
        rest = await get(api, MAPS, limit=3, **refused["metadata"])
    assert names(rest) == ["b", "bb", "c"]


@pytest.mark.parametrize(
    ("body", "content_type", "message"),
    [
        ('{"data": {"k": "1", "k": "2"}}', "merge-patch+json", 'duplicate field "data.k"'),
        ("data:\n  k: a\n  k: b", "apply-patch+yaml", 'line 3: key "k" already set in map'),
        ("datum: {}", "apply-patch+yaml", ".datum: field not declared in schema"),
    ],
)
async def test_strict_validation_refuses_repeated_and_unknown_keys(
    api, body, content_type, message
):
    await make(api, "a")
    type_meta = "\napiVersion: v1\nkind: ConfigMap" if content_type.endswith("yaml") else ""
    response = await api.patch(
        f"{MAPS}/a?fieldValidation=Strict&fieldManager=m",
        data=body + type_meta,
        headers={"Content-Type": f"application/{content_type}"},
    )
    assert message in (await response.json())["message"]
    assert (await get(api, f"{MAPS}/a"))["data"] == {"k": "a"}


async def test_a_review_has_no_table(api):
    accept = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    assert (await api.post(path, json={}, headers=accept)).status == 406
    assert (await api.post(path, json={}, headers=TABLE)).status == 201


async def test_the_source_of_an_event_is_also_its_reporting_controller(api):
    event = {"metadata": {"name": "e"}, "reportingController": "mine"}
    event["regarding"] = {"namespace": "default"}
    await api.post("/apis/events.k8s.io/v1/namespaces/default/events", json=event)
    assert names(await get(api, "/api/v1/events", fieldSelector="source=mine")) == ["e"]


async def test_a_status_update_may_annotate_but_not_relabel_a_deployment():
    async with ControlPlane.open() as plane:
        key = "deployments.apps/default/web"
        await plane.create(key, f"spec: {{selector: {{matchLabels: {{app: a}}}}, {template()}}}")
        await plane.patch(key, "metadata: {annotations: {a: b}, labels: {c: d}}", "status")
        metadata = plane.view.value(key)["metadata"]
    assert metadata["annotations"]["a"] == "b"
    assert "c" not in metadata.get("labels", {})


async def test_a_pods_token_names_it_and_verifies_with_the_published_key():
    async with ControlPlane.open() as plane:
        await plane.create("nodes/n")
        await plane.create("pods/default/p", f"spec: {{nodeName: n, {CONTAINERS}}}")
        account = plane.view.value("serviceaccounts/default/default")
        token, _ = plane.tokens.issue(account, pod=plane.view.value("pods/default/p"))
        extra = {key.partition("/")[2]: value for key, value in plane.tokens.read(token).extra}
        async with TestClient(TestServer(KubeApi(plane.cluster, None, plane.tokens).app())) as api:
            issuer = await get(api, "/.well-known/openid-configuration")
            [key] = (await get(api, issuer["jwks_uri"].removeprefix(issuer["issuer"])))["keys"]
    assert (extra["pod-name"], extra["node-name"], extra["credential-id"][:4]) == ("p", "n", "JTI=")

    def decode(text):
        return base64.urlsafe_b64decode(text + "==")

    signed, _, signature = token.rpartition(".")
    x, y = (int.from_bytes(decode(key[name])) for name in "xy")
    r, s = int.from_bytes(decode(signature)[:32]), int.from_bytes(decode(signature)[32:])
    public_key = ec.EllipticCurvePublicNumbers(x, y, ec.SECP256R1()).public_key()
    public_key.verify(encode_dss_signature(r, s), signed.encode(), ec.ECDSA(hashes.SHA256()))
    assert json.loads(decode(signed.partition(".")[0]))["kid"] == key["kid"]


async def test_managed_fields_are_in_the_order_in_which_go_writes_them(api):
    await make(api, "a", z="1", b="2")
    [entry] = (await get(api, f"{MAPS}/a"))["metadata"]["managedFields"]
    assert json.dumps(entry["fieldsV1"]) == json.dumps(entry["fieldsV1"], sort_keys=True)


async def test_the_openapi_documents_publish_a_definitions_schema():
    size = {"type": "string", "enum": ["S", "L"]}
    fields = {"size": size, "note": {"type": "string", "nullable": True}}
    schema = {"type": "object", "properties": fields, "required": ["note", "size"]}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    spec = {"group": "a.test", "scope": "Cluster", "names": {"plural": "hats", "kind": "Hat"}}
    async with ControlPlane.open() as plane:
        key = "customresourcedefinitions.apiextensions.k8s.io/hats.a.test"
        await plane.create(key, f"spec: {json.dumps({**spec, 'versions': [version]})}")
        response = await plane.client.get("/openapi/v2")
        v2 = (await response.json())["definitions"]["test.a.v1.Hat"]
        cached = {"If-None-Match": response.headers["ETag"]}
        assert (await plane.client.get("/openapi/v2", headers=cached)).status == 304
        v3 = (await get(plane.client, "/openapi/v3/apis/a.test/v1"))["components"]["schemas"]
    assert (v2["properties"]["size"], v2["required"]) == (size, ["size"])
    assert v3["test.a.v1.Hat"]["properties"]["kind"]["description"].startswith("Kind is")
