"""Several API servers on one store: each has a view of its own, and none overwrites another."""

import asyncio
import random

import pytest

from labkit.base.errors import Unavailable
from labkit.base.kubeapi.errors import ConcurrentUpdateError, StoreTimeoutError
from labkit.cluster.control import Write
from labkit.daemon.kube.apiserver.cluster import Cluster
from tests.support.memory_store import MemoryStore

KEY = "configmaps/default/counter"


class Slow(MemoryStore):
    """Writes take a moment, in which others decide."""

    broken = None

    async def write(self, *batches):
        await asyncio.sleep(0.001)
        if self.broken is not None:
            raise self.broken
        return await super().write(*batches)


@pytest.fixture
async def servers():
    store = Slow()
    clusters = []
    for seed in range(3):
        clusters.append(await Cluster.open(store, random.Random(seed), shared=True))
    yield clusters
    for item in clusters:
        await item.close()


async def test_a_write_on_one_server_is_visible_on_the_others(servers):
    first, second, third = servers
    created = await first.create(
        "configmaps", {"metadata": {"name": "counter"}, "data": {"n": "0"}}
    )
    await second.read_barrier()
    assert second.view.value(KEY) == created
    (change,) = second.registry.history.after("configmaps", 0)
    assert change.origin.stored_at > 0, "views say when it was"
    assert await second.commit([Write(KEY, {"data": {"n": "1"}})])
    await third.read_barrier()
    await third.delete(KEY)
    await first.read_barrier()
    assert first.view.get(KEY) is None


async def test_concurrent_patches_through_several_servers_are_all_applied(servers):
    await servers[0].create("configmaps", {"metadata": {"name": "counter"}, "data": {}})
    for current_server in servers:
        await current_server.read_barrier()
    work = [
        api_server.commit([Write(KEY, {"data": {f"{server}-{number}": "x"}})])
        for server, api_server in enumerate(servers)
        for number in range(20)
    ]
    assert None not in await asyncio.gather(*work)
    await servers[0].read_barrier()
    assert len(servers[0].view.value(KEY)["data"]) == 60


async def test_only_one_of_concurrent_writes_at_the_same_revision_succeeds(servers):
    await servers[0].create("configmaps", {"metadata": {"name": "counter"}, "data": {}})
    for server in servers:
        await server.read_barrier()
    current = servers[0].view.get(KEY)
    wishes = [{**current.value, "data": {"by": str(number)}} for number in range(3)]
    work = [
        api_server.commit([Write(KEY, value, current.revision)])
        for api_server, value in zip(servers, wishes, strict=True)
    ]
    answers = await asyncio.gather(*work)
    assert sum(answer is not None for answer in answers) == 1
    winner = next(number for number, answer in enumerate(answers) if answer is not None)
    for server in servers:
        await server.read_barrier()
        assert server.view.value(KEY)["data"] == {"by": str(winner)}


async def test_writes_that_depend_on_a_conflicting_write_fail_with_it(servers):
    first, second, _ = servers
    await first.create("configmaps", {"metadata": {"name": "counter"}, "data": {"n": "0"}})
    await second.read_barrier()
    current = first.registry.get_latest(KEY)
    written = first.registry.put(KEY, {**current, "data": {"n": "1"}})
    await second.commit([Write(KEY, {"data": {"n": "9"}})])
    later = first.registry.put(KEY, {**current, "data": {"n": "2"}})
    for pending in (written, later):
        with pytest.raises(ConcurrentUpdateError, match="the object has been modified"):
            await first.wait_committed(pending)
    assert first.registry.get_latest(KEY)["data"] == {"n": "9"}


async def test_without_a_majority_a_write_says_so_and_later_ones_go_on(servers):
    first = servers[0]
    store = first._store
    store.broken = Unavailable("no leader")
    with pytest.raises(StoreTimeoutError, match="etcdserver: request timed out"):
        await first.create("configmaps", {"metadata": {"name": "counter"}})
    store.broken = None
    assert await first.create("configmaps", {"metadata": {"name": "counter"}})


async def test_two_servers_give_out_no_address_or_port_twice(servers):
    def service(port):
        ports = [{"port": 80, "nodePort": port}]
        return {"spec": {"type": "NodePort", "ports": ports, "selector": {"app": "web"}}}

    work = [
        api_server.create("services", {**service(30080), "metadata": {"name": f"web-{number}"}})
        for number, api_server in enumerate(servers)
    ]
    answers = await asyncio.gather(*work, return_exceptions=True)
    assert sorted(isinstance(answer, ConcurrentUpdateError) for answer in answers) == [
        False,
        True,
        True,
    ]
    winner = next(answer for answer in answers if not isinstance(answer, ConcurrentUpdateError))
    loser = next(number for number in range(3) if winner["metadata"]["name"] != f"web-{number}")
    await servers[loser].delete(f"services/default/{winner['metadata']['name']}")
    duplicate = {**service(30080), "metadata": {"name": "again"}}
    assert await servers[loser].create("services", duplicate)


async def test_a_broken_watch_is_reestablished(monkeypatch):
    store, broken = Slow(), []
    original_watch = store.watch

    async def watch(span, after):
        if not broken:
            broken.append(after)
            raise RuntimeError("a fault that nobody foresaw")
        async for changes in original_watch(span, after):
            yield changes

    monkeypatch.setattr(store, "watch", watch)
    first = await Cluster.open(store, random.Random(1), shared=True)
    try:
        await first.create("configmaps", {"metadata": {"name": "counter"}})
        await first.read_barrier()
        assert broken
        assert first.view.get(KEY) is not None
    finally:
        await first.close()


async def test_pending_requests_fail_when_their_server_stops():
    store, stands_still = Slow(), asyncio.Event()
    first = await Cluster.open(store, random.Random(1), shared=True)

    async def write(*_):
        stands_still.set()
        await asyncio.Event().wait()

    store.write = write
    asking = asyncio.create_task(first.create("configmaps", {"metadata": {"name": "counter"}}))
    await stands_still.wait()
    await first.close()
    with pytest.raises(StoreTimeoutError):
        await asking
