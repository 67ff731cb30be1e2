"""The data of the layers view: where a file comes from, what is hidden, what differs."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labkit.base.dockerapi.layer_rows import instruction
from labkit.base.errors import NotFound
from labkit.host.image.layers.listing import NumberedLayer, list_directory
from labkit.host.image.layers.union import UnionView
from labkit.host.image.layers.whiteouts import make_whiteout, set_opaque
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.layer_views import LayerViews
from labkit.host.image.store.snapshots import Snapshotter
from labkit.host.image.tar.entry import TarEntry
from tests.unit.host.image.conftest import MakeImage
from tests.unit.host.image.trees import members, opened

pytestmark = pytest.mark.long

ID = "c" * 64


def file(name: str, data: bytes) -> tuple[TarEntry, bytes]:
    return TarEntry(name=name, kind="file", mode=0o644), data


def folder(name: str) -> TarEntry:
    return TarEntry(name=name, kind="dir", mode=0o755)


BASE = members(folder("etc"), file("etc/motd", b"hello"), file("key", b"x" * 1000))
ADD = members(folder("app"), file("app/big", b"b" * 5000), file("app/word", b"one"))
CUT = members(file(".wh.key", b""), folder("app"), file("app/.wh.big", b""), file("app/word", b"2"))


@pytest.fixture
def views(store: ImageStore, make_image: MakeImage) -> LayerViews:
    make_image(store, "shelf:1", layers=[BASE, ADD, CUT])
    make_image(store, "shelf:2", layers=[BASE, ADD])
    make_image(store, "alone:1", layers=[ADD])
    return LayerViews(store, Snapshotter(store, overlay=False))


def entries(view: dict[str, Any], path: str) -> dict[str, Any]:
    return {entry["name"]: entry for entry in view["folders"][path]["entries"]}


def test_each_file_names_its_layer_and_what_lies_hidden_below(views: LayerViews) -> None:
    view = views.of_image("shelf:1", ["/", "/app"])
    top, app = entries(view, "/"), entries(view, "/app")
    assert (top["etc"]["layer"], top["app"]["layers"]) == (1, [3, 2])
    assert (top["key"]["layer"], top["key"]["deleted_by"]) == (0, 3)
    assert top["key"]["hidden"] == [
        {"layer": 1, "kind": "file", "bytes": 1000, "by": 3, "how": "deleted"}
    ]
    assert app["word"]["layer"] == 3
    assert app["word"]["hidden"][0]["how"] == "replaced"
    assert app["big"]["deleted_by"] == 3


def test_hidden_bytes_are_counted_once_at_the_layer_that_hides_them(views: LayerViews) -> None:
    layers = views.of_image("shelf:1")["layers"]
    assert [layer["wasted"] for layer in layers] == [0, 0, 6003]
    assert {(change["path"], change["how"]) for change in layers[2]["deeds"]} == {
        ("/key", "deleted"),
        ("/app/big", "deleted"),
        ("/app/word", "replaced"),
    }
    assert layers[2]["diff_id"].startswith("sha256:")
    assert layers[0]["chain_id"] == layers[0]["diff_id"] != layers[1]["chain_id"]


def test_two_images_share_their_lowest_layers_and_differ_in_named_files(views: LayerViews) -> None:
    view = views.compare("shelf:2", "shelf:1")
    assert view["shared"] == 2
    rows = {file["path"]: file["how"] for file in view["differences"]["files"]}
    assert rows == {"/key": "removed", "/app/big": "removed", "/app/word": "changed"}
    nothing = views.compare("shelf:1", "shelf:1")
    assert nothing["shared"] == 3
    assert nothing["differences"]["files"] == []
    assert views.compare("shelf:1", "alone:1")["shared"] == 0


def test_a_container_on_a_whole_copy_shows_what_it_wrote(
    views: LayerViews, store: ImageStore
) -> None:
    shots = Snapshotter(store, overlay=False)
    image = store.get("shelf:1")
    root = shots.prepare(ID, image).path
    assert root is not None
    (root / "app/word").write_text("mine")
    (root / "fresh").write_text("new")
    (root / "etc/motd").unlink()
    view = views.of_container(ID, "web", image.id, ["/", "/etc", "/app"])
    top_layer = view["layers"][-1]
    assert top_layer["kind"] == "writable"
    changes = {(change["path"], change["how"]) for change in top_layer["deeds"]}
    assert {("/app/word", "replaced"), ("/fresh", "added"), ("/etc/motd", "deleted")} <= changes
    assert entries(view, "/app")["word"]["layer"] == top_layer["number"]
    assert entries(view, "/etc")["motd"]["deleted_by"] == top_layer["number"]
    assert entries(view, "/")["fresh"]["layer"] == top_layer["number"]
    shots.remove(ID)
    store.layers.drain()


def test_a_directory_in_no_layer_is_reported(views: LayerViews) -> None:
    view = views.of_image("shelf:1", ["/nowhere", "/etc/motd"])
    assert view["folders"]["/nowhere"]["entries"] == []
    assert "no directory /nowhere" in view["folders"]["/nowhere"]["error"]
    with pytest.raises(NotFound, match="No such image"):
        views.of_image("nothing")


@pytest.mark.parametrize(
    ("created_by", "written"),
    [
        ('/bin/sh -c #(nop)  CMD ["sh"]', 'CMD ["sh"]'),
        ("/bin/sh -c apk add curl", "RUN apk add curl"),
        ("COPY a b # buildkit", "COPY a b"),
        ("", ""),
    ],
)
def test_history_reads_as_it_was_written_in_the_dockerfile(created_by: str, written: str) -> None:
    assert instruction(created_by) == written


NAMES = ("a", "b")
NODE: Any = st.deferred(
    lambda: (
        st.sampled_from(["file", "gone"])
        | st.tuples(st.booleans(), st.dictionaries(st.sampled_from(NAMES), NODE, max_size=2))
    )
)


def build(root: Path, tree: dict[str, Any]) -> None:
    for name, node in tree.items():
        if node == "file":
            (root / name).write_text(str(root))
        elif node == "gone":
            with opened(root) as fd:
                make_whiteout(fd, name)
        else:
            (root / name).mkdir()
            if node[0]:
                with opened(root / name) as fd:
                    set_opaque(fd)
            build(root / name, node[1])


@settings(max_examples=120)
@given(st.lists(st.dictionaries(st.sampled_from(NAMES), NODE, max_size=2), min_size=1, max_size=4))
def test_the_listing_matches_the_union_mount(stack: list[dict[str, Any]]) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        layers = []
        for number, tree in enumerate(stack):
            path = Path(scratch, str(number))
            path.mkdir()
            build(path, tree)
            layers.append(path)
        sources = [NumberedLayer(len(layers) - n, path) for n, path in enumerate(layers)]
        with UnionView(layers) as union:
            pending = [""]
            while pending:
                where = pending.pop()
                listing = list_directory(sources, where)["entries"]
                here = union.lookup(where, follow=False)
                observed = [item for item in listing if item["layer"]]
                assert {entry["name"] for entry in observed} == set(union.names(here))
                for entry in observed:
                    child = union.child(here, entry["name"])
                    assert child is not None
                    assert entry["layer"] == sources[child.layer].number
                    assert (entry["kind"] == "folder") == child.is_dir
                    if child.is_dir:
                        pending.append(os.path.join(where, entry["name"]))
