"""The upgrade of the stores in a lab's home, also after an interruption."""

import json
import os
import sqlite3
from pathlib import Path
from pkgutil import resolve_name

import pytest

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.environment.real.disk import DiskFull, SqliteDisk
from labkit.base.errors import Conflict, SystemFailure
from labkit.daemon.common.machine import Machine
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.controlplane.local_store import LocalStore
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.supervisor import ControlProcesses
from labkit.daemon.nodes.fleet import Fleet
from labkit.daemon.repair.damage import find_damage
from labkit.daemon.upgrade import upgrade_home
from tests.unit.daemon.controlplane.test_fleet import HOLLOW, write
from tests.unit.daemon.controlplane.test_members import put, values

EXPECTED = {
    "/nodes/manager-1": b"manager",
    "/nodes/manager-2": b"manager",
    "/nodes/manager-3": b"manager",
    "/nodes/worker-1": b"worker",
    "/requests": "Milch und Brötchen 22".encode(),
    "k": b"v",
}


def as_the_first_release_left_it(folder):
    """A real swarm of three managers: a snapshot at entry 20, nine more entries."""
    stored = json.loads(Path(__file__).with_name("first_release.json").read_text())
    for name, content in stored.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.name != "journal":
            path.write_text(json.dumps(content))
            continue
        database = sqlite3.connect(path.with_name("raft.sqlite"))
        database.execute("CREATE TABLE journal (seq INTEGER PRIMARY KEY, record BLOB NOT NULL)")
        records = [(record.encode(),) for record in content]
        database.executemany("INSERT INTO journal (record) VALUES (?)", records)
        database.commit()
        database.close()


async def assert_swarm_is_whole(paths):
    assert find_damage(paths) == []
    store = paths.home / "managers/store"
    async with Members(store, run=paths.run) as members:
        assert members.record["workers"] == ["worker-1"]
        for name in members.names.values():
            assert await values(members.store(name), "") == EXPECTED
        (written,) = await members.store().write(put("k", b"w"))
        assert written.revision == 29, "revisions go on where they were"
    upgrade_home(paths)
    async with Members(store, run=paths.run) as members:
        assert await values(members.store("manager-3"), "") == {**EXPECTED, "k": b"w"}


@pytest.mark.parametrize("directory", ["swarm", "managers/store"])
async def test_a_store_of_the_first_release_opens_whole(lab_paths, directory):
    as_the_first_release_left_it(lab_paths.home / directory)
    upgrade_home(lab_paths)
    await assert_swarm_is_whole(lab_paths)


class Killed(BaseException):
    """Stands for the end of the process: no handler of the upgrade catches it."""


@pytest.mark.parametrize(
    ("owner", "method", "count", "error"),
    [
        (Path, "rename", 1, Killed),
        (os, "replace", 0, Killed),
        (os, "replace", 1, Killed),
        (os, "replace", 2, Killed),
        (os, "replace", 3, Killed),
        (Path, "unlink", 0, Killed),
        (SqliteDisk, "replace", 1, Killed),
        (SqliteDisk, "replace", 2, DiskFull("the disk is full")),
    ],
)
async def test_an_interrupted_upgrade_is_finished(lab_paths, owner, method, count, error):
    as_the_first_release_left_it(lab_paths.home / "swarm")
    original, calls = getattr(owner, method), iter(range(count))

    def fail_later(*args, **kwargs):
        if next(calls, None) is None:
            raise error
        return original(*args, **kwargs)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, method, fail_later)
        with pytest.raises(Killed if error is Killed else SystemFailure):
            upgrade_home(lab_paths)
    upgrade_home(lab_paths)
    await assert_swarm_is_whole(lab_paths)


def test_a_store_that_cannot_be_upgraded_is_reported_and_kept(lab_paths):
    as_the_first_release_left_it(lab_paths.home / "swarm")
    (lab_paths.home / "swarm/swarm.json").write_text("{")
    before = sorted(lab_paths.home.rglob("*"))
    with pytest.raises(SystemFailure, match=r"cannot upgrade .*swarm\.json") as refusal:
        upgrade_home(lab_paths)
    assert f"move {lab_paths.home / 'swarm'} " in refusal.value.hint
    assert sorted(lab_paths.home.rglob("*")) == before


async def test_a_fleet_of_the_first_release_is_recovered(lab_paths):
    as_the_first_release_left_it(lab_paths.home / "swarm")
    upgrade_home(lab_paths)
    controls = ControlProcesses(lab_paths)
    await controls.open()
    fleet = Fleet(lab_paths, Machine("hollow", HOLLOW, None), controls)
    await fleet.open()
    try:
        assert fleet.swarm_nodes()[3:] == ["worker-1"]
        assert await write(fleet) == 29
        assert not (lab_paths.home / "swarm").exists()
    finally:
        await fleet.close()
        await controls.stop()


async def test_a_plaintext_kubernetes_store_is_encrypted(lab_paths):
    folder = lab_paths.home / "kube/store"
    async with LocalStore(folder) as store:
        await store.write(put("secrets/a", b"secret"))
        before = await store.read("")
    upgrade_home(lab_paths)
    cipher = AesGcm((lab_paths.home / "kube/store.key").read_bytes())
    async with LocalStore(folder, cipher=cipher) as store:
        assert await store.read("") == before
        assert b"secret" not in b"".join(path.read_bytes() for path in folder.iterdir())


@pytest.mark.parametrize(
    "module",
    [
        "kube_api.process",
        "managers.members.process",
        "swarm_cluster.control",
        "kube.controlplane.process",
        "kube.upstream.process",
        "controlplane.members.process",
        "swarm.manager.process",
    ],
)
def test_each_entry_point_that_a_release_stored_can_be_imported(lab_paths, module):
    cluster = ClusterDirectory(lab_paths, "kube")
    cluster.prepare()
    record = {"serve": f"labkit.daemon.{module}:serve", "options": {}}
    (cluster.home / "control.json").write_text(json.dumps(record))
    assert callable(resolve_name(cluster.record()["serve"]))
    (cluster.home / "control.json").write_text(json.dumps({**record, "version": 1000}))
    with pytest.raises(Conflict, match="a later version of labkit"):
        cluster.record()
