"""No stored object hides the others, whatever creating it took for good."""

import contextlib
import json
import random
from dataclasses import fields

import pytest

from labkit.base.errors import LabkitError
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.engine.system import volume_json
from labkit.host.image.store.image_store import ImageStore
from tests.unit.host.engine.engine_fakes import World
from tests.unit.host.engine.odd_values import ODD, body, value

pytestmark = pytest.mark.long


def odd_bodies(rng):
    """Each field of a container with an odd value of its own, and several at once."""
    for field in fields(ContainerConfig):
        yield {field.metadata["key"]: value(field.metadata["kind"].go, rng)}
    for field in fields(HostConfig):
        yield {"HostConfig": {field.metadata["key"]: value(field.metadata["kind"].go, rng)}}
    for text in ODD:
        yield {"ExposedPorts": {text: {}}}
    for _ in range(30):
        yield body(ContainerConfig, rng, 0.1) | {"HostConfig": body(HostConfig, rng, 0.03)}


async def test_every_container_that_was_accepted_is_listed(world: World, caplog):
    rng = random.Random(12)
    accepted = 0
    for number, some in enumerate(odd_bodies(rng)):
        try:
            await world.engine.containers.create(
                {"Cmd": ["x"], **some, "Image": "busybox"}, name=f"c{number}"
            )
            accepted += 1
            await world.engine.containers.start(f"c{number}")
        except LabkitError:
            continue
    assert accepted > 60
    await world.reopen()
    rows = await world.engine.containers.list(all=True, filters={"label": []})
    json.dumps(rows)
    assert len(rows) == accepted
    for row in rows:
        json.dumps(await world.engine.containers.inspect(row["Id"]))
    assert len(world.engine.views.lifecycle()["containers"]) == accepted
    assert "cannot describe" not in caplog.text


async def test_an_exposed_port_range_is_expanded(world: World):
    await world.run(ExposedPorts={"3002-3003/tcp": {}, "rubbish": {}})
    (row,) = await world.engine.containers.list(filters={"expose": ["3003"]})
    assert [port["PrivatePort"] for port in row["Ports"]] == [3002, 3003]


def _refuse(broken):
    def networks_json(_, container):
        return 1 // (container.id != broken)

    return networks_json


async def test_a_container_that_cannot_be_described_is_listed_by_name(world: World, monkeypatch):
    await world.create("good")
    broken = await world.create("broken")
    world.engine.table.find(broken).definition.config.__dict__["labels"] = 7
    monkeypatch.setattr(
        "labkit.host.engine.reports.listing._command",
        lambda path, args: (
            1 // 0 if world.engine.table.find(broken).definition.args == args else ""
        ),
    )
    rows = await world.engine.containers.list(all=True)
    assert [row["Names"] for row in rows] == [["/broken"], ["/good"]]


async def test_networks_and_volumes_with_odd_values_are_listed(world: World):
    rng = random.Random(12)
    networks = volumes = 0
    for number in range(80):
        labels, options = (value("map[string]string", rng) for _ in range(2))
        pool = {key: rng.choice(ODD) for key in ("Subnet", "Gateway") if rng.random() < 0.3}
        body = {"Name": f"n{number}", "Labels": labels, "Options": options}
        with contextlib.suppress(LabkitError):
            ipam = {"Config": [pool] if pool else None}
            await world.engine.networks.create({**body, "IPAM": ipam})
            networks += 1
        with contextlib.suppress(LabkitError):
            await world.engine.volumes.ensure(f"v{number}", labels, options if number % 2 else {})
            volumes += 1
    assert min(networks, volumes) > 20
    await world.reopen()
    actual_networks = world.engine.networks.list()
    json.dumps(actual_networks)
    assert len(actual_networks) == networks + 3
    rows = [volume_json(world.engine.volumes, name) for name in world.engine.volumes.names()]
    json.dumps(rows)
    assert len(rows) == volumes


@pytest.mark.parametrize("damage", [b"", b"[]", None])
def test_a_damaged_image_hides_no_other(tmp_path, damage):
    with contextlib.closing(ImageStore(tmp_path)) as store:
        ids = []
        for odd in (
            {}, {"created": "yesterday"}, {"config": {"Labels": [1]}}, {"config": {"Env": 7}},
            {"history": [{"created": 1}]}, {"history": [{}], "author": 7}, {"os": None},
        ):  # fmt: skip
            try:
                ids.append(store.add_image(json.dumps(odd).encode(), blobs=[], origin="load"))
            except LabkitError:
                continue
        assert len(ids) > 3
        path = store.blobs.path(ids[0])
        path.chmod(0o600)
        path.unlink() if damage is None else path.write_bytes(damage)
        store._configs.clear()
        images = store.images(all=True)
        assert sorted(image.id for image in images) == sorted(ids)
        json.dumps([store.summary(image) for image in images])
