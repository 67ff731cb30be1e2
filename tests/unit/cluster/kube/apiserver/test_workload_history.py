"""What the registry remembers of a workload and of all that it owns."""

import random

from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.registry.timeline import newest_workload, past_of
from labkit.cluster.kube.apiserver.registry.verbs import RequestOptions, Requests
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore

POD = {"containers": [{"name": "c", "image": "nginx"}]}
TEMPLATE = {"metadata": {"labels": {"app": "x"}}, "spec": POD}


class World:
    def __init__(self, cluster):
        self.cluster = cluster
        self.registry = cluster.registry
        self.requests = Requests(cluster.registry, cluster.now)

    async def asks(self, resource, name, **body):
        kind = self.registry.catalog.get(resource)
        body = {"metadata": {"name": name}, **body}
        result = self.requests.create(
            kind, "default", body, RequestOptions("kubectl-create", asked_at=5.0)
        )
        return await self.cluster.wait_committed(result.pending)

    def past(self, word="", after=0):
        registry = self.registry
        key = newest_workload(registry.view, registry.history, registry.catalog, word)
        return past_of(registry.view, registry.history, key, after) if key else None


async def world():
    return World(await Cluster.open(MemoryStore(), random.Random(7), lambda: 1_700_000_000.0))


def owned(name, owner):
    owner_reference = {
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "name": owner["metadata"]["name"],
    }
    owner_reference |= {"kind": owner["kind"], "apiVersion": owner["apiVersion"]}
    return {"metadata": {"name": name, "ownerReferences": [owner_reference]}, "spec": POD}


async def test_changes_have_their_actor_and_time():
    sim = await world()
    workload = await sim.asks(
        "replicasets.apps", "web", spec={"selector": {"matchLabels": {"app": "x"}}, "replicas": 1,
                                         "template": TEMPLATE}
    )  # fmt: skip
    pod = owned("web-1", workload)
    await sim.cluster.commit([Write("pods/default/web-1", pod, 0)], "replicaset-controller")
    await sim.asks("pods", "stranger", spec=POD)
    past = sim.past("rs/web")
    assert [(change["verb"], change["by"]) for change in past["changes"]] == [
        ("created", "kubectl-create"), ("created", "replicaset-controller"),
    ]  # fmt: skip
    first = past["changes"][0]
    assert (first["is_request"], first["asked_at"]) == (True, 5.0)
    assert first["stored_at"] == first["decided_at"] == 1_700_000_000.0
    assert past["first"] == []


async def test_an_incremental_query_returns_new_changes_and_pods_of_deleted_owners():
    sim = await world()
    workload = await sim.asks(
        "replicasets.apps", "web", spec={"selector": {"matchLabels": {"app": "x"}},
                                         "template": TEMPLATE}
    )  # fmt: skip
    await sim.cluster.commit([Write("pods/default/web-1", owned("web-1", workload), 0)])
    await sim.cluster.commit([Write("replicasets.apps/default/web", None)])
    history = sim.past("web")
    assert [change["verb"] for change in history["changes"]] == ["created", "created", "deleted"]
    await sim.cluster.commit([Write("pods/default/web-1", None)])
    update = past_of(sim.registry.view, sim.registry.history, history["key"], history["revision"])
    assert [(change["verb"], change["key"]) for change in update["changes"]] == [
        ("deleted", "pods/default/web-1")
    ]


async def test_a_released_pod_is_followed_until_another_owner_adopts_it():
    sim = await world()
    spec = {"selector": {"matchLabels": {"app": "x"}}, "template": TEMPLATE}
    web = await sim.asks("replicasets.apps", "web", spec=spec)
    other = await sim.asks("replicasets.apps", "other", spec=spec)
    await sim.cluster.commit([Write("pods/default/web-1", owned("web-1", web), 0)])
    verbs = []
    for metadata in (
        {"ownerReferences": []},
        {"labels": {"app": "debug"}},
        owned("web-1", other)["metadata"],
        {"labels": {"app": "x"}},
    ):
        revision = sim.cluster.view.revision
        await sim.cluster.commit([Write("pods/default/web-1", {"metadata": metadata})])
        verbs.append([change["verb"] for change in sim.past("rs/web", revision)["changes"]])
    assert verbs == [["changed"], ["changed"], ["left"], []]


async def test_history_defaults_to_the_most_recently_created_workload():
    sim = await world()
    assert sim.past() is None
    await sim.asks("pods", "one", spec=POD)
    await sim.asks("pods", "two", spec=POD)
    assert sim.past()["key"] == "pods/default/two"
    assert sim.past("po/one")["key"] == "pods/default/one"
    assert sim.past("deploy/one") is None


async def test_objects_older_than_the_history_form_its_initial_state():
    store = MemoryStore()
    before = World(await Cluster.open(store, random.Random(7), lambda: 1_700_000_000.0))
    await before.asks("pods", "web", spec=POD)
    sim = World(await Cluster.open(store, random.Random(8), lambda: 1_700_000_100.0))
    past = sim.past("web")
    assert [change["key"] for change in past["first"]] == ["pods/default/web"]
    assert past["changes"] == []


async def test_history_has_related_services_and_references_but_no_other_objects():
    sim = await world()
    ports = [{"port": 80}]
    source = [{"secretRef": {"name": "key"}}, {"configMapRef": {"name": "gone"}}]
    spec = {"containers": [{"name": "c", "image": "nginx", "envFrom": source}]}
    await sim.asks("secrets", "key", stringData={"password": "hidden-word"})
    await sim.asks("configmaps", "stranger")
    template = {"metadata": {"labels": {"app": "web"}}, "spec": spec}
    await sim.asks("deployments.apps", "web", spec={"selector": {"matchLabels": {"app": "web"}},
                                                   "template": template})  # fmt: skip
    for name, app in (("right", "web"), ("slip", "wbe"), ("other", "store")):
        await sim.asks("services", name, spec={"selector": {"app": app}, "ports": ports})
    past = sim.past("web")
    assert past["changes"][0]["facts"]["uses"] == {
        "configmaps/default/gone": True, "secrets/default/key": True,
    }  # fmt: skip
    keys = ["secrets/default/key", "services/default/right", "services/default/slip"]
    assert past["around"]["keys"] == keys
    assert "hidden-word" not in str(past)
    # A Service that turns to other pods leaves the picture, and later news do not name it again.
    right = {"spec": {"selector": {"app": "store"}}}
    await sim.cluster.commit([Write("services/default/right", right)])
    update = sim.past("web", past["revision"])["around"]
    assert [(change["verb"], change["key"]) for change in update["changes"]] == [
        ("left", "services/default/right")
    ]
    assert sim.past("web", sim.cluster.view.revision)["around"]["keys"] == [keys[0], keys[2]]


async def test_history_includes_changes_from_before_a_restart():
    store = MemoryStore()
    sim = World(await Cluster.open(store, random.Random(7), lambda: 1_700_000_000.0))
    spec = {"replicas": 1, "template": TEMPLATE, "selector": {"matchLabels": {"app": "x"}}}
    replica_set = await sim.asks("replicasets.apps", "web", spec=spec)
    await sim.cluster.commit([Write("pods/default/web-1", owned("web-1", replica_set), 0)])
    await sim.cluster.commit([Write("pods/default/web-1", None)])

    repeated = World(await Cluster.open(store, random.Random(8)))
    watched = repeated.registry.history.position("pods", repeated.cluster.view.revision)
    assert repeated.past("rs/web")["changes"] == []
    await repeated.cluster.load_history()
    past = repeated.past("rs/web")
    assert [
        (change["verb"], change["key"].rpartition("/")[2], change["by"])
        for change in past["changes"]
    ] == [
        ("created", "web", "kubectl-create"),
        ("created", "web-1", ""),
        ("deleted", "web-1", ""),
    ]
    assert {change["stored_at"] for change in past["changes"]} == {1_700_000_000.0}
    await repeated.cluster.commit([Write("pods/default/web-2", owned("web-2", replica_set), 0)])
    assert len(repeated.registry.history.after("pods", watched)) == 1


async def test_a_workload_of_an_operator_is_found_but_not_one_of_a_built_in_controller():
    sim = await world()
    shop = {"apiVersion": "example.com/v1", "kind": "Shop", "metadata": {"name": "a", "uid": "1"}}
    job = {**shop, "apiVersion": "batch/v1", "kind": "Job"}
    await sim.asks("pods", "of-shop", **owned("of-shop", shop))
    await sim.asks("pods", "of-job", **owned("of-job", job))
    assert sim.past("of-shop")["key"] == sim.past()["key"] == "pods/default/of-shop"
    assert sim.past("of-job") is None
