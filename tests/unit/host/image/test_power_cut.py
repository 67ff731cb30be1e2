"""Layers whose files a power cut has damaged are found and unpacked again."""

from __future__ import annotations

import io
import shutil
from contextlib import closing

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.polling import wait_until
from labkit.host.image.store import layer_store
from labkit.host.image.store.commit import import_image
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.tar.entry import TarEntry
from tests.unit.host.image.trees import members

LAYER = members((TarEntry("bin/app"), b"whole"), TarEntry("link", "symlink", link="bin/app"))
DAMAGE = {
    "empty": lambda layer: (layer / "bin/app").write_bytes(b""),
    "zeros": lambda layer: (layer / "bin/app").write_bytes(bytes(5)),
    "no file": lambda layer: (layer / "bin/app").unlink(),
    "no link": lambda layer: (layer / "link").unlink(),
    "no directory": lambda layer: shutil.rmtree(layer.parent),
}


def add_image(store, archive=LAYER):
    import_image(store, io.BytesIO(archive), reference=parse("app"))
    return store.layer_paths(store.get("app"))[0]


@pytest.mark.parametrize("damage", DAMAGE)
def test_an_unsynced_layer_is_unpacked_again_when_the_store_opens(store, tmp_path, damage):
    layer = tmp_path / "copy" / add_image(store).relative_to(store.root)
    shutil.copytree(store.root, tmp_path / "copy", symlinks=True)
    DAMAGE[damage](layer)
    with closing(ImageStore(tmp_path / "copy")) as reopened:
        assert (layer / "link").read_bytes() == b"whole"
        assert reopened.verify("app") == []


@pytest.mark.parametrize("damage", DAMAGE)
def test_verify_compares_the_unpacked_files(store, damage):
    DAMAGE[damage](add_image(store))
    assert len(store.verify("app")) == 1


def test_an_intact_layer_stays_in_place_for_running_containers(store):
    replacing = members(
        (TarEntry("a/b"), b"gone"),
        (TarEntry("a"), b"1"),
        (TarEntry("c"), b"old"),
        (TarEntry("c"), b"new"),
    )
    add_image(store, replacing)
    assert store.repair_layers(store.get("app").diff_ids) == []


def test_a_layer_is_unsynced_until_the_file_system_is_flushed(store, monkeypatch):
    at_flush = []
    monkeypatch.setattr(layer_store, "_SYNC_DELAY_S", 0)
    monkeypatch.setattr(
        layer_store, "sync_file_system", lambda _: at_flush.extend(store.index.unsynced_layers())
    )
    add_image(store)
    assert wait_until(lambda: not store.index.unsynced_layers(), 10)
    assert at_flush == list(store.get("app").diff_ids)
