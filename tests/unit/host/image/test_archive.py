"""Images leaving and entering as one tar: save, load, import, export, commit."""

from __future__ import annotations

import bz2
import contextlib
import gzip
import io
import json
import lzma
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest
import zstandard

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.host.image.save_load import load, save
from labkit.host.image.store.commit import commit, export, import_image
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.snapshots import Snapshotter
from labkit.host.image.tar.entry import TarEntry
from labkit.host.offline.catalog import Catalog
from tests.unit.host.image.fake_registry import digest_of
from tests.unit.host.image.trees import members

pytestmark = pytest.mark.long

MakeImage = Callable[..., str]
BASE = members(
    (TarEntry("base"), b"base"), TarEntry("dir", "dir", 0o755), (TarEntry("dir/old"), b"o")
)
ID = "d" * 64


@pytest.fixture
def busybox(store: ImageStore) -> str:
    catalog = Catalog()
    entry = catalog.resolve(parse("busybox"))
    assert entry is not None
    image_id = catalog.build(entry, store).image_id
    store.set_tag(parse("busybox"), image_id)
    return image_id


def saved(store: ImageStore, *names: str) -> bytes:
    buffer = io.BytesIO()
    save(store, names, buffer.write)
    return buffer.getvalue()


def loaded(store: ImageStore, data: bytes) -> list[str]:
    lines = list(load(store, io.BytesIO(data)))
    last = {line["id"]: line["progressDetail"] for line in lines if "id" in line}
    assert all(far["current"] == far["total"] for far in last.values())
    return [line["stream"] for line in lines if "stream" in line]


def test_a_saved_image_comes_back_with_id_tags_and_manifest(
    store: ImageStore, busybox: str, tmp_path: Path
) -> None:
    store.tag("busybox", "me/other:2")
    data = saved(store, "busybox", "me/other:2")
    assert saved(store, "busybox", "me/other:2") == data
    other = ImageStore(tmp_path / "other")
    try:
        lines = loaded(other, data)
        assert lines == ["Loaded image: busybox:latest\n", "Loaded image: me/other:2\n"]
        assert other.get("busybox").id == busybox
        assert other.inspect("busybox")["Descriptor"] == store.inspect("busybox")["Descriptor"]
        assert other.verify("busybox") == []
        assert saved(other, "busybox", "me/other:2") == data
        store.remove("busybox")
        store.remove("me/other:2")
        assert loaded(store, data) == lines
    finally:
        other.close()


@pytest.mark.parametrize("pack", [gzip.compress, bz2.compress, lzma.compress, zstandard.compress])
def test_a_compressed_archive_is_loaded_as_it_is(
    store: ImageStore, busybox: str, tmp_path: Path, pack: Callable[[bytes], bytes]
) -> None:
    other = ImageStore(tmp_path / "other")
    try:
        assert loaded(other, pack(saved(store, "busybox"))) == ["Loaded image: busybox:latest\n"]
        assert other.get("busybox").id == busybox
    finally:
        other.close()


def test_an_image_that_is_named_twice_is_saved_once(store: ImageStore, busybox: str) -> None:
    data = saved(store, "busybox", "busybox:latest", busybox)
    assert data == saved(store, "busybox")


def test_only_images_of_the_platform_asked_for_are_loaded(store: ImageStore, busybox: str) -> None:
    data = saved(store, "busybox")
    platform = f"linux/{store.config_of(busybox)['architecture']}"
    assert list(load(store, io.BytesIO(data), platform=platform))
    with pytest.raises(NotFound, match=r"does not match the specified platform \(linux/s390x\)"):
        list(load(store, io.BytesIO(data), platform="linux/s390x"))


def test_an_archive_is_an_oci_layout_too(store: ImageStore, busybox: str) -> None:
    with tarfile.open(fileobj=io.BytesIO(saved(store, busybox))) as file:
        names = set(file.getnames())
        layout = file.extractfile("oci-layout")
        assert layout is not None
        assert json.load(layout) == {"imageLayoutVersion": "1.0.0"}
        without = io.BytesIO()
        with tarfile.open(fileobj=without, mode="w") as copy:
            for member in file.getmembers():
                if member.name != "manifest.json":
                    copy.addfile(member, file.extractfile(member) if member.isfile() else None)
    assert {"index.json", "manifest.json", f"blobs/sha256/{busybox[7:]}"} <= names
    assert loaded(store, without.getvalue()) == [f"Loaded image ID: {busybox}\n"]


def test_an_archive_of_an_old_client_is_read(store: ImageStore) -> None:
    """Before version 25: a folder per layer, plain tars, links between equal layers."""
    config = json.dumps(
        {"os": "linux", "rootfs": {"type": "layers", "diff_ids": [digest_of(BASE)]}}
    ).encode()
    manifest = json.dumps(
        [{"Config": "c.json", "RepoTags": ["old:1"], "Layers": ["bbbb/layer.tar"]}]
    ).encode()
    data = members(
        TarEntry("aaaa", "dir", 0o755),
        (TarEntry("aaaa/layer.tar"), BASE),
        TarEntry("bbbb/layer.tar", "symlink", link="../aaaa/layer.tar"),
        (TarEntry("c.json"), config),
        (TarEntry("manifest.json"), manifest),
    )
    assert loaded(store, data) == ["Loaded image: old:1\n"]
    assert store.get("old:1").id == digest_of(config)
    assert store.get("old:1").size == 5


@pytest.mark.parametrize(
    "files",
    [
        {},
        {"manifest.json": b"{}"},
        {"manifest.json": b"nonsense"},
        {"manifest.json": b'[{"Config": "../../../etc/passwd"}]'},
        {"manifest.json": b'[{"Config": "c", "Layers": ["l"]}]', "c": b"{}"},
        {"manifest.json": b'[{"Config": "c", "Layers": []}]', "c": b"nonsense"},
        {"index.json": b'{"manifests": [{"digest": "sha256:../../x"}]}'},
        {"index.json": b'{"manifests": [{"digest": "sha256:' + b"0" * 64 + b'"}]}'},
        {
            "index.json": json.dumps({"manifests": [{"digest": digest_of(b"x")}]}).encode(),
            f"blobs/{digest_of(b'x').replace(':', '/')}": b"x",
        },
    ],
)
def test_an_invalid_image_archive_is_refused(store: ImageStore, files: dict[str, bytes]) -> None:
    data = members(*((TarEntry(name), content) for name, content in files.items()))
    with pytest.raises(InvalidParameter):
        loaded(store, data)
    assert store.images() == []


def test_saving_an_unknown_image_writes_nothing(store: ImageStore) -> None:
    written: list[bytes] = []
    with pytest.raises(NotFound):
        save(store, ["none"], written.append)
    assert written == []


@pytest.mark.parametrize("pack", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_an_imported_tree_is_an_image_of_one_layer(
    store: ImageStore, pack: Callable[[bytes], bytes]
) -> None:
    import_image(store, io.BytesIO(pack(BASE)), reference=parse("tree:1"), message="hello")
    image = store.get("tree:1")
    assert image.diff_ids == (digest_of(BASE),)
    steps = store.history("tree:1")
    assert len(steps) == 1
    assert steps[0]["Comment"] == "hello"
    with pytest.raises(LabkitError):
        import_image(store, io.BytesIO(b"x" * 4096))


def test_a_container_of_an_earlier_release_keeps_the_kernels_overlay_defaults(
    store: ImageStore, make_image: MakeImage
) -> None:
    make_image(store, "app", layers=[BASE])
    shots, image = Snapshotter(store), store.get("app")
    assert not shots.prepare(ID, image).kernel_defaults
    assert not shots.root_spec(ID).kernel_defaults
    earlier = {"image": image.id, "diff_ids": image.diff_ids, "overlay": True}
    (shots.upper(ID).parent / "snapshot.json").write_text(json.dumps(earlier))
    assert shots.root_spec(ID).kernel_defaults


def test_a_commit_keeps_what_the_container_changed(
    store: ImageStore, make_image: MakeImage
) -> None:
    make_image(store, "app", layers=[BASE], Cmd=["sh"])
    for overlay in (True, False):
        shots = Snapshotter(store, overlay=overlay)
        image = store.get("app")
        shots.prepare(ID, image)
        (shots.upper(ID) / "new").write_text("n")
        name = f"made:{overlay}".lower()
        commit(
            store, shots, ID, image,
            defaults={"Cmd": ["new"]}, created_by="sh", comment="why", author="me",
            reference=parse(name),
        )  # fmt: skip
        actual_image = store.get(name)
        assert actual_image.parent == image.id
        assert actual_image.defaults["Cmd"] == ["new"]
        assert actual_image.diff_ids[:-1] == image.diff_ids
        assert (store.layer_paths(actual_image)[-1] / "new").read_text() == "n"
        assert not (store.layer_paths(actual_image)[-1] / "base").exists()
        details = store.inspect(name)
        assert (details["Author"], details["Comment"]) == ("me", "why")
        assert [step["Id"] for step in store.history(name)] == [actual_image.id, image.id]
        buffer = io.BytesIO()
        export(shots, ID, buffer.write)
        with tarfile.open(fileobj=io.BytesIO(buffer.getvalue())) as file:
            assert {"base", "dir/old", "new", ".dockerenv"} <= set(file.getnames())
        shots.remove(ID)


def test_a_store_opens_after_a_load_that_was_killed(
    store: ImageStore, busybox: str, tmp_path: Path
) -> None:
    killed = (
        "import os, sys, pathlib; from labkit.host.image import save_load;"
        "from labkit.host.image.store.image_store import ImageStore;"
        "lines = save_load.load(ImageStore(pathlib.Path(sys.argv[1])), sys.stdin.buffer);"
        "next(lines); os._exit(0)"
    )
    root, data = tmp_path / "other", saved(store, "busybox")
    subprocess.run([sys.executable, "-c", killed, root], input=data, check=True)
    assert any((root / "blobs" / "ingest").iterdir())
    with contextlib.closing(ImageStore(root)) as other:
        assert not any((root / "blobs" / "ingest").iterdir())
        assert loaded(other, data) == ["Loaded image: busybox:latest\n"]
        assert other.verify("busybox") == []
