"""A lab downloads an image once; its nodes, services and grader use that copy."""

import io
import json
from contextlib import ExitStack, closing
from unittest.mock import Mock

import pytest
from aiohttp import web

from labkit.daemon.workloads.images import Images, SharedImageCache
from labkit.host.engine.images.distribution import Distribution
from labkit.host.image.platforms import architecture
from labkit.host.image.registry import availability, endpoints
from labkit.host.image.registry.errors import Blocked, RateLimited
from labkit.host.image.save_load import load, save
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.tar.entry import TarEntry
from labkit.host.offline.pull import pull
from labkit.host.offline.volume_writers import record_writer
from tests.unit.host.image.fake_registry import INDEX, MANIFEST, FakeRegistry, serve
from tests.unit.host.image.trees import members

pytestmark = pytest.mark.long


class Hub(FakeRegistry):
    """Serves one tag behind an index, and counts the GET requests for manifests."""

    gets = 0
    refusal = ("nothing", 0)
    """A part of a path, and the status for it."""

    def publish(self, content):
        self.manifest = self.put_image(
            "one", members((TarEntry("f"), content)), architecture=architecture()
        )
        platform = {"os": "linux", "architecture": architecture()}
        entries = [{"mediaType": MANIFEST, "digest": self.manifest, "platform": platform}]
        self.index = self.put_manifest("latest", INDEX, json.dumps({"manifests": entries}).encode())

    def _challenge(self, request):
        self.gets += request.method == "GET" and "/manifests/" in request.path
        if self.refusal[0] in request.path:
            return web.Response(status=self.refusal[1], headers={"Retry-After": "3600"})
        return None


@pytest.fixture
async def hub(monkeypatch):
    hub = Hub()
    hub.publish(b"1")
    server = await serve(hub)
    monkeypatch.setattr(endpoints, "_HUB", f"http://127.0.0.1:{server.port}")
    monkeypatch.setattr(availability, "has_route", lambda: True)
    monkeypatch.setattr(availability, "_last", availability._UNKNOWN)
    monkeypatch.setenv("LABKIT_OFFLINE", "0")
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    yield hub
    await server.close()


@pytest.fixture
def nodes(store, tmp_path):
    with ExitStack() as stack:
        yield [
            stack.enter_context(closing(ImageStore(tmp_path / name, lender=store)))
            for name in ("node-1", "node-2")
        ]


async def pulled(store, name):
    return [line["status"] async for line in pull(store, name)]


async def pinned_digest(store, name):
    return (await Distribution(Mock(), store).inspect(name, auth={}))["Descriptor"]["digest"]


@pytest.mark.parametrize("name", ["busybox", "ann/web"])
async def test_nodes_and_services_share_one_download(hub, store, nodes, name):
    for host in (*nodes, store):
        await pulled(host, name)
        assert await pinned_digest(host, name) == hub.index
        await pulled(host, f"{name}@{hub.index}")
        assert host.verify(name) == []
    assert hub.gets == 2  # the index and one platform


async def test_a_moved_tag_reaches_a_node_only_with_its_second_pull(hub, store, nodes):
    await pulled(store, "busybox")
    first = hub.index
    hub.publish(b"2")
    await pulled(nodes[0], "busybox")
    assert await pinned_digest(nodes[0], "busybox") == first
    await pulled(nodes[0], "busybox")
    assert await pinned_digest(nodes[0], "busybox") == hub.index
    assert await pinned_digest(store, "busybox") == first


async def test_a_service_follows_a_tag_that_a_user_pushed_again(hub, store):
    await pulled(store, "ann/web")
    hub.publish(b"2")
    assert await pinned_digest(store, "ann/web") == hub.index


@pytest.mark.parametrize("name", ["busybox", "ann/web", "renamed"])
async def test_a_task_finds_a_pulled_image_by_either_digest_at_the_rate_limit(
    hub, store, nodes, name
):
    await pulled(store, "busybox")
    store.tag("busybox", name)
    hub.refusal = "/manifests/", 429
    for node, digest in zip(nodes, (await pinned_digest(store, name), hub.manifest), strict=True):
        assert await Images(node, SharedImageCache(store, Mock(), tuple)).find(f"{name}@{digest}")
        assert node.get(f"{name}@{digest}").id == store.get(name).id
    assert store.find_id(f"other@{hub.manifest}") is None


async def test_a_pull_by_digest_takes_only_a_free_tag(hub, store):
    await pulled(store, f"busybox:latest@{hub.index}")
    first = store.get("busybox").id
    hub.publish(b"2")
    await pulled(store, f"busybox:latest@{hub.index}")
    assert store.get("busybox").id == first


async def test_a_loaded_image_keeps_its_digest_and_survives_an_offline_pull(
    hub, store, tmp_path, monkeypatch
):
    await pulled(store, "busybox")
    archive = io.BytesIO()
    save(store, ["busybox"], archive.write)
    archive.seek(0)
    monkeypatch.setenv("LABKIT_OFFLINE", "1")
    with closing(ImageStore(tmp_path / "grader")) as grader:
        list(load(grader, archive))
        assert "keeping the image" in (await pulled(grader, "busybox"))[-1]
        assert grader.get("busybox").repo_digests == (f"busybox@{hub.index}",)
        assert await pinned_digest(grader, "busybox") == hub.index


@pytest.mark.parametrize("path", ["/v2/", "/manifests/", "/blobs/"])
async def test_a_filter_is_not_reported_as_a_missing_repository(hub, store, path):
    hub.refusal = path, 403
    with pytest.raises(Blocked, match=r"127\.0\.0\.1 was refused.*filter"):
        await pulled(store, f"busybox@{hub.index}")


async def test_the_rate_limit_names_the_login_and_the_mirror(hub, store):
    hub.refusal = hub.manifest, 429
    with pytest.raises(RateLimited, match=r"docker login.*labkit images serve"):
        await pulled(store, f"busybox@{hub.index}")


async def test_a_pull_of_the_other_kind_names_the_volumes_of_all_hosts(hub, store, nodes):
    hub.refusal = "/manifests/", 403
    for host, volume in ((store, "orders"), (nodes[0], "votes")):
        await pulled(host, "hello-world")
        (host.root / "volumes" / volume).mkdir(parents=True)
        record_writer(host, host.get("hello-world"), [volume])
    store.remove("hello-world")
    hub.refusal = Hub.refusal
    assert "Volumes at risk: orders, votes (on " in (await pulled(store, "hello-world"))[-1]
    assert "up to date" in (await pulled(store, "hello-world"))[-1]
