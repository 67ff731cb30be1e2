"""Registries that are asked too much, name scopes of their own, or hash otherwise."""

import hashlib
import json
import time
from email.utils import formatdate

import pytest
import pytest_asyncio
from aiohttp import web

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError, Unavailable, Unsupported
from labkit.host.image.builder.cache_mounts import CacheMounts
from labkit.host.image.registry.client import RegistryClient
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.registry.responses import retry_delay
from labkit.host.image.tar.entry import TarEntry
from labkit.host.offline.pull import pull
from tests.unit.host.image.fake_registry import CONFIG, MANIFEST, FakeRegistry, serve
from tests.unit.host.image.trees import members

QUICK = RegistryOptions(pause_seconds=0.001, attempts=3, mirrors=())


class Busy(FakeRegistry):
    """Refuses the first requests for each thing."""

    refusals = 0
    after = ""

    def _challenge(self, request):
        key = request.path
        self.seen = getattr(self, "seen", {})
        self.seen[key] = self.seen.get(key, 0) + 1
        if ("/blobs/" not in key and "/manifests/" not in key) or self.seen[key] > self.refusals:
            return super()._challenge(request)
        return web.Response(status=429, headers={"Retry-After": self.after} if self.after else {})


@pytest_asyncio.fixture
async def busy():
    fake = Busy()
    server = await serve(fake)
    fake.name = f"127.0.0.1:{server.port}/app"
    yield fake
    await server.close()


async def fetched(store, name):
    selected = PullOptions(platform="linux/amd64", offline=False, registry=QUICK)
    return [line["status"] async for line in pull(store, name, options=selected)]


@pytest.mark.parametrize("after", ["", "0"])
async def test_a_rate_limited_pull_is_retried(store, busy, after):
    busy.put_image("1", members((TarEntry("f"), b"1")))
    busy.refusals, busy.after = 2, after
    assert "Downloaded newer image" in (await fetched(store, f"{busy.name}:1"))[-1]


async def test_an_hourly_rate_limit_is_reported_at_once(store, busy):
    busy.put_image("1", members((TarEntry("f"), b"1")))
    busy.refusals, busy.after = 1, "21600"
    with pytest.raises(Unavailable, match="toomanyrequests"):
        await fetched(store, f"{busy.name}:1")


def test_retry_after_is_read_as_seconds_or_a_date():
    assert retry_delay("7", 1.0) == 7
    assert 3 < retry_delay(formatdate(time.time() + 6), 1.0) < 7
    assert retry_delay("soon", 1.0) == 1.0
    assert retry_delay("31", 1.0) is None
    assert retry_delay("1", None) is None


async def test_the_scope_that_a_registry_names_is_asked_for(busy):
    """A registry behind another name calls its repositories otherwise."""
    busy.put_image("1", members((TarEntry("f"), b"1")))
    busy.auth = "bearer"
    scopes = []
    token = busy._token

    async def noted(request):
        scopes.extend(request.query.getall("scope"))
        return await token(request)

    busy._token = noted
    server = await serve(busy)
    async with RegistryClient(parse(f"127.0.0.1:{server.port}/app"), QUICK) as client:
        await client.manifest("1")
    await server.close()
    assert scopes == ["repository:app:pull", "a,b"]


async def test_a_sha512_digest_is_reported_as_such(store, busy):
    digest = "sha512:" + hashlib.sha512(b"{}").hexdigest()
    config = {"mediaType": CONFIG, "digest": digest, "size": 2}
    manifest = json.dumps({"schemaVersion": 2, "config": config, "layers": []}).encode()
    busy.put_manifest("1", MANIFEST, manifest)
    with pytest.raises(Unsupported, match=r"sha512.*only sha256 is supported"):
        await fetched(store, f"{busy.name}:1")
    async with RegistryClient(parse(busy.name), QUICK) as client:
        pinned = "sha512:" + hashlib.sha512(manifest).hexdigest()
        busy.manifests[pinned] = (MANIFEST, manifest)
        assert (await client.manifest(pinned)).data == manifest
        busy.manifests[pinned] = (MANIFEST, b"{}")
        with pytest.raises(LabkitError, match="verification failed for digest sha512:"):
            await client.manifest(pinned)


def test_pruning_the_build_cache_keeps_to_its_limits(store):
    caches = CacheMounts(store)
    sizes = {"a": 300_000, "b": 200_000, "c": 100_000}

    def fill():
        for number, (name, size) in enumerate(sizes.items()):
            folder = caches._root / name
            (folder / "data").mkdir(parents=True, exist_ok=True)
            (folder / "data/f").write_bytes(b"x" * size)
            record = {"id": name, "used_ns": number, "created_ns": number}
            (folder / "cache.json").write_text(json.dumps(record))

    for limits, left in (
        ({}, 0),
        ({"keep_bytes": 250_000}, 1),
        ({"used_bytes_max": 10_000_000}, 3),
        ({"used_bytes_max": 1}, 0),
        ({"free_bytes_min": 1}, 3),
        ({"free_bytes_min": 1 << 80}, 0),
        ({"used_bytes_max": 1, "keep_bytes": 10_000_000}, 3),
    ):
        fill()
        caches.prune(**limits)
        assert len(caches.records()) == left, limits
