"""Folders that are thrown away are gone at once, and their files soon after."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.engine.core.trash import Trash
from tests.unit.host.engine.engine_fakes import World, open_world

pytestmark = pytest.mark.long


def full_folder(path: Path) -> Path:
    (path / "inner").mkdir(parents=True)
    (path / "inner" / "file").write_text("x")
    return path


def test_a_discarded_directory_vanishes_at_once_and_is_deleted_later(tmp_path: Path) -> None:
    trash = Trash(tmp_path / "trash")
    folder = full_folder(tmp_path / "folder")
    trash.discard(folder)
    assert not folder.exists()
    trash.close()
    assert list((tmp_path / "trash").iterdir()) == []


def test_a_missing_path_can_be_discarded(tmp_path: Path) -> None:
    trash = Trash(tmp_path / "trash")
    trash.discard(tmp_path / "nothing")
    trash.close()


def test_trash_of_a_killed_engine_is_removed_at_the_next_start(tmp_path: Path) -> None:
    full_folder(tmp_path / "trash" / "left")
    Trash(tmp_path / "trash").close()
    assert list((tmp_path / "trash").iterdir()) == []


def test_the_trash_can_be_reused_after_close(tmp_path: Path) -> None:
    trash = Trash(tmp_path / "trash")
    for _ in range(2):
        trash.discard(full_folder(tmp_path / "folder"))
        trash.close()
    assert list((tmp_path / "trash").iterdir()) == []


def deep_folder(path: Path) -> Path:
    path.mkdir(exist_ok=True)
    current = os.open(path, os.O_RDONLY)
    for _ in range(1500):
        os.mkdir("d", dir_fd=current)
        below = os.open("d", os.O_RDONLY, dir_fd=current)
        os.close(current)
        current = below
    os.close(current)
    return path


def test_a_tree_deeper_than_pythons_stack_is_removed_too(tmp_path: Path) -> None:
    trash = Trash(tmp_path / "trash")
    trash.discard(deep_folder(tmp_path / "folder"))
    trash.close()
    assert list((tmp_path / "trash").iterdir()) == []


async def test_a_volume_with_a_very_deep_tree_can_be_removed(world: World) -> None:
    engine = world.engine
    await engine.volumes.ensure("deep", {}, {})
    folder = deep_folder(engine.volumes.data_dir("deep"))
    assert engine.volumes.size("deep") == 0
    await engine.volumes.remove("deep")
    assert not folder.parent.exists()


@pytest.mark.parametrize("moment", ["trash.discard", "records.write_irreversible"])
async def test_a_new_volume_never_has_the_files_of_a_removed_one(
    lab_paths: LabPaths, monkeypatch: pytest.MonkeyPatch, moment: str
) -> None:
    """Whenever the engine is killed: either nothing was removed, or all of it."""

    def killed(*_: object) -> None:
        raise RuntimeError("killed")

    world = await open_world(lab_paths)
    engine = world.engine
    await engine.volumes.ensure("data")
    (engine.volumes.data_dir("data") / "secret").write_text("x")
    part, _, name = moment.partition(".")
    with monkeypatch.context() as patch:
        patch.setattr(getattr(engine, part), name, killed)
        with pytest.raises(RuntimeError):
            await engine.volumes.remove("data")
    await world.engine.close()
    world = await open_world(lab_paths)
    volumes = world.engine.volumes
    was_removed = "data" not in volumes.names()
    await volumes.ensure("data")
    assert (volumes.data_dir("data") / "secret").exists() != was_removed
    await world.engine.close()


async def test_a_volume_recreated_during_its_removal_keeps_its_directory(world: World) -> None:
    volumes = world.engine.volumes
    for _ in range(20):
        await volumes.ensure("data")
        going = asyncio.ensure_future(volumes.remove("data"))
        while "data" in volumes.names():  # noqa: ASYNC110 - it is a matter of one turn
            await asyncio.sleep(0)
        await volumes.ensure("data")
        await going
        assert volumes.data_dir("data").is_dir()
