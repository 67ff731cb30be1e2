from __future__ import annotations

import io
import json
import os
import tarfile

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import NotFound
from labkit.host.image.store import lending
from labkit.host.image.store.image_store import ImageStore

WEB = parse("web:2")


def layer(*files: tuple[str, bytes]) -> io.BytesIO:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, data in files:
            member = tarfile.TarInfo(name)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    out.seek(0)
    return out


def build(store: ImageStore, name: str, *contents: bytes) -> str:
    rows = [store.layers.unpack(layer(("dir/file", data)), None) for data in contents]
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"Cmd": ["x"]},
        "rootfs": {"type": "layers", "diff_ids": [row.diff_id for row in rows]},
    }
    image_id = store.add_image(json.dumps(config).encode())
    store.tag(image_id, name)
    return image_id


@pytest.fixture
def default(tmp_path):
    store = ImageStore(tmp_path / "default")
    yield store
    store.close()


@pytest.fixture
def node(tmp_path, default):
    store = ImageStore(tmp_path / "node", lender=default)
    yield store
    store.close()


def content(store: ImageStore, name: str) -> list[bytes]:
    return [(path / "dir/file").read_bytes() for path in store.layer_paths(store.get(name))]


def test_a_borrowed_image_is_read_in_place(default, node):
    image_id = build(default, "web:2", b"one", b"two")
    lending.borrow(node, image_id, WEB)
    assert content(node, "web:2") == [b"one", b"two"]
    assert all(path.is_relative_to(default.root) for path in node.layer_paths(node.get("web:2")))
    assert node.inspect("web:2")["Id"] == image_id


def test_a_shared_layer_is_kept_until_its_last_image_is_removed(default, node):
    lending.borrow(node, build(default, "web:2", b"one"), WEB)
    (path,) = node.layer_paths(node.get("web:2"))
    default.remove("web:2")
    assert content(node, "web:2") == [b"one"]
    with pytest.raises(NotFound):
        default.get("web:2")
    node.remove("web:2")
    assert not path.exists()


def test_a_layer_outlives_the_restart_of_both_stores(tmp_path):
    default = ImageStore(tmp_path / "default")
    node = ImageStore(tmp_path / "node", lender=default)
    lending.borrow(node, build(default, "web:2", b"one"), WEB)
    default.remove("web:2")
    node.close()
    default.close()
    default = ImageStore(tmp_path / "default")
    node = ImageStore(tmp_path / "node", lender=default)
    assert content(node, "web:2") == [b"one"]
    node.close()
    default.close()


def test_layers_used_only_by_a_removed_host_are_deleted(tmp_path, default, node):
    lending.borrow(node, build(default, "web:2", b"one"), WEB)
    (path,) = node.layer_paths(node.get("web:2"))
    default.remove("web:2")
    lending.remove_borrower(default, node.root)
    assert not path.exists()


def test_a_host_removed_while_the_daemon_was_down_is_released(tmp_path):
    import shutil

    default = ImageStore(tmp_path / "default")
    node = ImageStore(tmp_path / "node", lender=default)
    lending.borrow(node, build(default, "web:2", b"one"), WEB)
    (path,) = node.layer_paths(node.get("web:2"))
    default.remove("web:2")
    node.close()
    default.close()
    shutil.rmtree(tmp_path / "node")
    default = ImageStore(tmp_path / "default")
    assert not path.exists()
    default.close()


def test_an_image_outlives_the_host_that_built_it(tmp_path, default, node):
    image_id = build(node, "web:2", b"one", b"two")
    (first, *_) = node.layer_paths(node.get("web:2"))
    os.symlink("file", first / "dir" / "link")
    lending.copy_image(default, node, image_id, WEB)
    node.remove("web:2")
    assert content(default, "web:2") == [b"one", b"two"]
    (first, *_) = default.layer_paths(default.get("web:2"))
    assert os.readlink(first / "dir" / "link") == "file"
    assert default.verify("web:2") == []


def test_no_index_is_queried_during_another_indexs_transaction(default, node):
    """With one transfer in each direction, that deadlocked the daemon."""
    image_id = build(node, "web:2", b"one")
    nested_queries = []
    for reader, writer in ((default, node), (node, default)):
        reader.index._db.set_trace_callback(
            lambda query, db=writer.index._db: db.in_transaction and nested_queries.append(query)
        )
    lending.copy_image(default, node, image_id, WEB)
    lending.borrow(node, build(default, "api:1", b"two"), parse("api:1"))
    for store in (default, node):
        store.index._db.set_trace_callback(None)
    assert nested_queries == []


def test_borrowed_images_survive_a_move_of_the_lab(tmp_path):
    """Where the lender lies is written down as the way there."""
    lab = tmp_path / "lab"
    default = ImageStore(lab / "default")
    node = ImageStore(lab / "node", lender=default)
    image_id = build(default, "web:2", b"one", b"two")
    lending.borrow(node, image_id, WEB)
    node.close()
    default.close()
    lab.rename(tmp_path / "moved")
    default = ImageStore(tmp_path / "moved/default")
    node = ImageStore(tmp_path / "moved/node", lender=default)
    default.remove("web:2", force=True)
    assert content(node, "web:2") == [b"one", b"two"]
    node.remove("web:2")
    assert not default.index.layers()
    node.close()
    default.close()
