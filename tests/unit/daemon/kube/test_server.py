"""The API over HTTP: pages, selectors, watches and their end, versions that clash."""

import asyncio
import json
import random

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory
from labkit.daemon.controlplane.memory_store import MemoryStore
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi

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


async def test_a_list_in_pages_is_one_moment(api):
    await make(api, "a", "b", "c", "d", "e")
    first = await get(api, MAPS, limit=2)
    assert (names(first), first["metadata"]["remainingItemCount"]) == (["a", "b"], 3)
    await make(api, "cc")
    await api.delete(f"{MAPS}/d")
    second = await get(api, MAPS, limit=2, **{"continue": first["metadata"]["continue"]})
    third = await get(api, MAPS, limit=2, **{"continue": second["metadata"]["continue"]})
    assert names(second) + names(third) == ["c", "d", "e"]
    assert "continue" not in third["metadata"]


async def test_selectors_choose(api):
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


async def test_a_forgotten_version_is_gone(cluster, api):
    cluster.registry.history = WatchHistory(kept_max=3)
    cluster.registry.history.reset(cluster.view.revision)
    version = (await get(api, MAPS))["metadata"]["resourceVersion"]
    await make(api, "a", "b", "c", "d", "e")
    answer = await api.get(MAPS, params={"watch": "true", "resourceVersion": version})
    event = json.loads(await answer.content.readline())
    assert (event["type"], event["object"]["code"]) == ("ERROR", 410)
    assert await answer.content.read() == b""


async def test_a_version_of_another_cluster_is_not_answered_with_this_ones(api):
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
async def test_nonsense_is_refused_and_breaks_nothing(api, body):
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
async def test_a_query_that_means_nothing_is_refused(api, query):
    answer = await api.get(f"{MAPS}?{query}")
    assert (answer.status, (await answer.json())["reason"]) == (400, "BadRequest")


async def test_evictions_at_once_keep_to_the_budget(cluster, api):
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
