"""The cache that a learner's labs share, from which no lab can take another's image."""

import json
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from io import BytesIO
from tarfile import TarFile, TarInfo

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.host.image.platforms import architecture
from labkit.host.image.registry.cached_pull import restore_cached
from labkit.host.image.store import layer_pool
from labkit.host.image.store.cache import ImageCache
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.ingest import ingest

pytestmark = pytest.mark.long

APP = parse("app:1")


@contextmanager
def lab(home, name):
    cache = ImageCache(home / "cache", own_store=None if name == "own" else home / "own")
    with closing(ImageStore(home / name, cache=cache)) as store:
        yield store


def download(store, reference=APP, machine="", further=()):
    archive, member = BytesIO(), TarInfo("file")
    member.size = 5
    with TarFile(fileobj=archive, mode="w") as tar:
        tar.addfile(member, BytesIO(b"hello"))
        for entry in further:
            tar.addfile(entry)
    layer = ingest(store, BytesIO(archive.getvalue()))
    rootfs = {"type": "layers", "diff_ids": [layer.diff_id]}
    config = {"os": "linux", "architecture": machine or architecture(), "rootfs": rootfs}
    blobs = [(layer.digest, "layer", layer.media_type)]
    image_id = store.add_image(json.dumps(config).encode(), blobs=blobs, origin=reference.domain)
    store.index.set_digest(reference.name, "sha256:" + "1" * 64, image_id)
    store.set_tag(reference, image_id)
    store.cache.add_pulled(store, reference)


def restore(store, reference=APP):
    return restore_cached(store.cache, store, reference) is not None


def file_of(store):
    return store.layer_paths(store.get("app:1"))[0] / "file"


@pytest.mark.parametrize("first_name", ["own", "first"])
def test_labs_share_one_copy_and_keep_it_when_another_removes_it(tmp_path, first_name):
    with ExitStack() as stack, ThreadPoolExecutor() as threads:
        first, *others = (stack.enter_context(lab(tmp_path, name)) for name in [first_name, *"abc"])
        download(first)
        assert others[0].images() == []
        assert all(threads.map(restore, others))
        assert all(file_of(store).samefile(file_of(first)) for store in others)
        assert file_of(first).stat().st_nlink == 1
        first.prune(dangling=False)
        assert first.cache.prune(first) == 0
        assert others[0].verify("app:1") == []
        assert restore(first)


def test_an_image_that_only_the_learners_lab_had_is_freed_by_rmi(tmp_path):
    with lab(tmp_path, "own") as own:
        download(own)
        own.remove("app:1")
    assert not [*tmp_path.rglob("file"), *tmp_path.rglob("sha256/*")]


def test_pruning_spares_a_lab_in_the_trash_until_it_is_deleted(tmp_path):
    with lab(tmp_path, "first") as first:
        download(first)
    trashed = first.root.rename(tmp_path / "trashed")
    with lab(tmp_path, "own") as own:
        assert own.cache.prune(own) == 0
        shutil.rmtree(trashed)
        assert own.cache.prune(own) > 0
    assert [path.name for path in own.cache.root.rglob("*") if not path.is_dir()] == [".in-place"]


@pytest.mark.parametrize("accident", ["moved", "copied", "cache deleted"])
def test_a_lab_keeps_its_images_when_its_links_break(tmp_path, accident):
    old, new = tmp_path / "old", tmp_path / "new"
    with lab(old, "first") as first:
        download(first)
    if accident == "copied":
        shutil.copytree(old, new, symlinks=True)
    else:
        old.rename(new)
    if accident == "cache deleted":
        shutil.rmtree(new / "cache")
    with lab(new, "first") as first:
        first.cache.prune(first)
        assert file_of(first).read_text() == "hello"
        assert file_of(first).resolve().is_relative_to(new)


def test_a_crash_while_a_layer_moves_loses_nothing(tmp_path, monkeypatch):
    def crash(*_):
        raise SystemExit

    with lab(tmp_path, "own") as own, lab(tmp_path, "first") as first:
        download(own)
        with monkeypatch.context() as patch:
            patch.setattr(layer_pool, "exchange_paths", crash)
            with pytest.raises(SystemExit):
                restore(first)
        assert own.verify("app:1") == []
        assert restore(first)
        assert file_of(first).samefile(file_of(own))


def test_a_layer_that_a_power_cut_damaged_is_repaired_for_all_labs(tmp_path, monkeypatch):
    with lab(tmp_path, "first") as first, lab(tmp_path, "second") as second:
        monkeypatch.setattr(first.layers, "sync_later", lambda _: None)
        download(first)
        file_of(first).write_text("")
        monkeypatch.setattr(layer_pool, "_boot_id", lambda: "next")
        assert restore(second)
        assert file_of(first).read_text() == file_of(second).read_text() == "hello"


def test_a_stopped_lesson_in_user_mode_linux_keeps_only_links_to_its_images(tmp_path):
    disk, links = tmp_path / "disk", tmp_path / "links"
    cache = ImageCache(tmp_path / "cache", has_layers=False, blob_links=links)
    with closing(ImageStore(disk, shared=[links], cache=cache)) as store:
        download(store)
        cache.shrink(store, [disk / "image.db"])
    assert not [*disk.rglob("file"), *disk.rglob("sha256/*")]
    with closing(ImageStore(disk, shared=[links], cache=cache)) as store:
        assert file_of(store).read_text() == "hello"
        store.remove("app:1")
        cache.shrink(store, [disk / "image.db"])
        assert cache.prune(store) > 0


def test_a_damaged_blob_is_downloaded_again(tmp_path):
    with lab(tmp_path, "first") as first, lab(tmp_path, "second") as second:
        download(first)
        first.blobs.path(first.get("app:1").id).write_text("{}")
        assert not restore(second)
        download(second)
        first.remove("app:1")
        assert restore(first)
        assert first.verify("app:1") == []


@pytest.mark.parametrize(
    ("name", "machine"), [("localhost:5000/app:1", ""), ("10.0.0.2/app:1", ""), ("app:1", "s390x")]
)
def test_local_registries_and_other_platforms_stay_in_their_lab(tmp_path, name, machine):
    with lab(tmp_path, "first") as first, lab(tmp_path, "second") as second:
        download(first, parse(name), machine)
        assert not restore(second, parse(name))


def test_a_name_that_the_learner_gave_to_another_image_reaches_no_lesson(tmp_path):
    with lab(tmp_path, "own") as own, lab(tmp_path, "first") as first:
        download(own)
        own.tag("app:1", "nginx")
        assert not restore(first, parse("nginx:latest"))


@pytest.mark.root
@pytest.mark.parametrize("name", ["first", "new"])
@pytest.mark.parametrize("loss", ["--no-xattrs", "--exclude=gone", "--owner=0", ""])
def test_a_layer_regains_what_a_backup_has_lost(tmp_path, name, loss):
    entries = [TarInfo(path) for path in ("data", "emptied/.wh..wh..opq", ".wh.gone")]
    entries[0].uid = 999
    with lab(tmp_path / "home", "first") as store:
        download(store, further=entries)
    tar = "tar --xattrs --xattrs-include='*' --file=backup"
    script = f"{tar} -c {loss} home; rm -r home; {tar} -x"
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    with lab(tmp_path / "home", name) as store:
        assert name == "first" or restore(store)
        layer = file_of(store).parent
        assert any("opaque" in key for key in os.listxattr(layer / "emptied"))
        assert (layer / "gone").exists()
        assert (layer / "data").stat().st_uid == 999
        assert bool(store.warnings) == bool(loss and name == "first")
        assert store.verify("app:1") == []
