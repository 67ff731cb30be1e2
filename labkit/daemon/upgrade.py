"""The upgrade of a lab's home, which labkitd runs before it checks or opens any file.

Two stores had other formats before 0.1.0, and the names of their files are their versions:

    swarm.json     a hollow swarm, in HOME/swarm, with unencrypted logs of text. Now members.json
    store.sqlite   the unencrypted store of a Kubernetes cluster. Now sealed.sqlite

That file is removed last and each step can be repeated, so the next start finishes an upgrade that
a kill or a full disk has interrupted. Most homes have neither, so the imports are lazy.
"""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.directory import ClusterDirectory

if TYPE_CHECKING:
    from labkit.base.environment.interfaces import Cipher


def upgrade_home(paths: LabPaths) -> None:
    """Bring the stores of a home to today's formats. Raises SystemFailure, and loses nothing."""
    old_swarm = paths.home / "swarm"
    managers, kube = ClusterDirectory(paths, "managers"), ClusterDirectory(paths, "kube")
    for marker, upgrade, cluster in (
        (old_swarm / "swarm.json", _move_hollow_swarm, managers),
        (old_swarm / "members.json", _move_hollow_swarm, managers),
        (managers.home / "store/swarm.json", _upgrade_hollow_swarm, managers),
        (kube.home / "store/store.sqlite", _encrypt_kube_store, kube),
    ):
        if not marker.exists():
            continue
        from labkit.daemon.controlplane.spawn import end_process

        try:
            end_process(cluster)  # one that has outlived its daemon still has the files open
            upgrade(marker, cluster)
        except (LabkitError, OSError, ValueError, KeyError, TypeError, AttributeError) as error:
            directory = old_swarm if marker.parent == old_swarm else cluster.home
            raise SystemFailure(
                f"cannot upgrade {marker}: {error}",
                hint=f"check that the disk has room. If the file is damaged, move {directory} "
                "out of the lab's home to continue without this cluster",
            ) from error


def _move_hollow_swarm(record_file: Path, cluster: ClusterDirectory) -> None:
    """Move a hollow swarm out of HOME/swarm, which belongs to the swarm of the Docker API."""
    old, store = record_file.parent, cluster.home / "store"
    names = json.loads(record_file.read_bytes())["managers"].values()
    cluster.home.mkdir(mode=0o700, exist_ok=True)
    store.mkdir(mode=0o700, exist_ok=True)
    for name in (*names, "key"):
        if (old / name).exists():
            (old / name).rename(store / name)
    record_file.replace(store / "swarm.json")
    if not any(old.iterdir()):
        old.rmdir()


def _upgrade_hollow_swarm(record_file: Path, cluster: ClusterDirectory) -> None:
    from labkit.daemon.controlplane.json_file import write_json
    from labkit.daemon.controlplane.members.process import SERVE

    store = record_file.parent
    current_file = store / "members.json"  # 0.1.0 to 0.10.0 wrote it when the members changed
    record = json.loads((current_file if current_file.exists() else record_file).read_bytes())
    names = list(record["managers"].values())
    cipher = _cipher(store / "key")
    for name in names:
        if (store / name / "raft.sqlite").exists():
            _upgrade_journal(store / name, cipher)
    write_json(current_file, record)
    options = {"managers": names, "workers": record.get("workers", []), "clock": record["clock"]}
    cluster.remember(SERVE, options)
    record_file.unlink()


def _upgrade_journal(folder: Path, cipher: Cipher) -> None:
    """Rewrite a member's journal in one transaction, with its snapshot in a new file."""
    from base64 import b64decode

    from labkit.base.environment.real.disk import SqliteDisk
    from labkit.cluster.blobs import loads
    from labkit.cluster.raft.encoding import unpack_config, unpack_entry
    from labkit.cluster.raft.journal import SNAPSHOT, CodedDisk
    from labkit.cluster.raft.types import Entry, EntryKind, HardState, Snapshot
    from labkit.cluster.store.upgrade import upgrade_command, upgrade_snapshot
    from labkit.daemon.controlplane.members.storage import SnapshotFiles

    records: list[HardState | Snapshot | tuple[Entry, ...]] = []
    with closing(SqliteDisk(folder / "raft.sqlite")) as disk:
        for stored in disk.records():
            try:
                plain, files = cipher.open(stored), SnapshotFiles(folder, cipher)
            except InvalidParameter:
                plain, files = stored, SnapshotFiles(folder, None)
            kind, *fields = json.loads(plain) if plain.startswith(b"[") else loads(plain)
            if kind == "state":
                records.append(HardState(*fields))
            elif kind == "snapshot":
                index, term, config, data = fields
                if isinstance(data, str):
                    data = files.find(data)[:] if data.startswith(SNAPSHOT) else b64decode(data)
                records.append(Snapshot(index, term, unpack_config(config), upgrade_snapshot(data)))
            else:
                entries = []
                for entry in map(unpack_entry, fields):
                    is_write = entry.kind is EntryKind.COMMAND
                    data = upgrade_command(entry.data) if is_write else entry.data
                    entries.append(Entry(entry.index, entry.term, entry.kind, data))
                records.append(tuple(entries))
        CodedDisk(disk, cipher, SnapshotFiles(folder, cipher)).replace(records)


def _encrypt_kube_store(plain: Path, cluster: ClusterDirectory) -> None:
    from labkit.base.environment.real.disk import SqliteDisk

    sealed, draft = plain.with_name("sealed.sqlite"), plain.with_name("sealed.new")
    if not sealed.exists():
        cipher = _cipher(cluster.home / "store.key")
        with closing(SqliteDisk(plain)) as source, closing(SqliteDisk(draft)) as target:
            target.replace([cipher.seal(record) for record in source.records()])
        draft.replace(sealed)
    for suffix in ("-wal", "-shm", ""):
        plain.with_name(plain.name + suffix).unlink(missing_ok=True)


def _cipher(key_file: Path) -> Cipher:
    from labkit.base.environment.real.cipher import AesGcm
    from labkit.daemon.controlplane.members.keys import read_or_create_key

    return AesGcm(read_or_create_key(key_file, None))
