"""A room's image server: all may read, this machine or an account may write."""

from __future__ import annotations

import socket

import pytest
from aiohttp.test_utils import TestClient, TestServer

from labkit.daemon.api.registry import access
from labkit.daemon.api.registry.access import Access
from labkit.daemon.api.registry.app import build_registry_app
from labkit.daemon.api.registry.storage import Storage
from tests.unit.daemon.api.registry.registry_kit import MANIFEST, Pusher, manifest_of, refusal

_CHANGES = [
    ("POST", "/v2/library/nginx/blobs/uploads/"),
    ("PUT", "/v2/library/nginx/manifests/latest"),
    ("DELETE", "/v2/library/nginx/manifests/latest"),
    ("DELETE", "/v2/library/nginx/blobs/sha256:" + "0" * 64),
    ("PATCH", "/v2/library/nginx/blobs/uploads/1"),
]


@pytest.fixture
async def from_elsewhere(pusher: Pusher, monkeypatch):
    """A client of another machine, at a registry that has an image already."""
    await pusher.image("library/nginx", "latest", b"layer")
    monkeypatch.setattr(access, "is_owner", lambda _: False)
    return pusher.client


@pytest.mark.parametrize(("method", "path"), _CHANGES)
async def test_a_remote_client_cannot_write(from_elsewhere, method, path):
    answer = await from_elsewhere.request(
        method, path, data=manifest_of(), headers={"Content-Type": MANIFEST}
    )
    assert (answer.status, await refusal(answer)) == (403, "DENIED")
    response = await from_elsewhere.get("/v2/library/nginx/manifests/latest")
    assert response.status == 200
    assert b"layers" in await response.read()


async def test_a_remote_client_can_read(from_elsewhere):
    for path in ("/v2/", "/v2/_catalog", "/v2/library/nginx/tags/list"):
        assert (await from_elsewhere.get(path)).status == 200


async def test_a_remote_client_can_write_when_all_write_is_set(tmp_path, monkeypatch):
    monkeypatch.setattr(access, "is_owner", lambda _: False)
    app = build_registry_app(Storage(tmp_path), access=Access(None, all_write=True))
    async with TestClient(TestServer(app)) as client:
        await Pusher(client).image("library/nginx", "latest", b"layer")


@pytest.mark.parametrize(
    "headers",
    [
        {"Host": "pages.example.net:5000"},
        {"Host": "pages.example.net:5000", "Origin": "http://pages.example.net:5000"},
        {"Host": "127.0.0.1:5000", "Origin": "http://pages.example.net"},
        {"Host": "127.0.0.1:5000", "Origin": "null"},
    ],
)
async def test_a_request_with_a_foreign_host_or_origin_is_denied(pusher: Pusher, headers):
    answer = await pusher.client.get("/v2/_catalog", headers=headers)
    assert answer.status in (403, 421)
    assert await refusal(answer) == "DENIED"


@pytest.mark.parametrize(
    "host", ["registry:5000", "10.0.0.7:5000", "[::1]:5000", "lab.localhost", "Images.Example.org"]
)
async def test_local_and_configured_host_names_are_accepted(tmp_path, host):
    access = Access(None, all_write=False, names=["images.example.org"])
    async with TestClient(
        TestServer(build_registry_app(Storage(tmp_path), access=access))
    ) as client:
        assert (await client.get("/v2/", headers={"Host": host})).status == 200


async def test_the_machines_own_host_name_is_accepted(pusher: Pusher):
    headers = {"Host": f"{socket.getfqdn()}:5000"}
    assert (await pusher.client.get("/v2/", headers=headers)).status == 200
