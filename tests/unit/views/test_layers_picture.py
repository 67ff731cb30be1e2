"""The layers view: its rows, its words, its drawing."""

from __future__ import annotations

import re
import shlex
from typing import Any
from xml.etree import ElementTree

from labkit.views.common.frames import ShapePool
from labkit.views.layers.experiment import Experiment, Snapshot, draw_experiment
from labkit.views.layers.picture import describe, draw, query_of
from labkit.views.layers.space import draw_space
from labkit.views.layers.state import directories_to_expand, layers_facts, layers_state


def _layer(
    number: int, kind: str, created_by: str, changes: list[dict[str, Any]]
) -> dict[str, Any]:
    counts = {
        kind: sum(d["how"] == kind for d in changes) for kind in ("added", "replaced", "deleted")
    }
    wasted = sum(hidden["bytes"] for change in changes for hidden in change["hides"])
    return {
        "number": number,
        "kind": kind,
        "instruction": created_by,
        "bytes": 1_000_000 // number,
        "diff_id": "sha256:" + str(number) * 64 if kind == "image" else "",
        "chain_id": "sha256:" + "c" * 64 if kind == "image" else "",
        "blobs": [],
        **counts,
        "files": len(changes),
        "wasted": wasted,
        "complete": True,
        "deeds": changes,
    }


def _deed(path: str, kind: str, size: int, **hides: int) -> dict[str, Any]:
    below = [{"layer": int(key[1:]), "bytes": count} for key, count in hides.items()]
    return {"path": path, "kind": "file", "bytes": size, "how": kind, "hides": below}


def _entry(name: str, layer: int, **more: Any) -> dict[str, Any]:
    return {
        "name": name,
        "kind": "file",
        "bytes": 7,
        "names": 1,
        "mode": "-rw-r--r--",
        "uid": 0,
        "gid": 0,
        "link": "",
        "layer": layer,
        "layers": [layer] if layer else [],
        "deleted_by": 0,
        "hidden": [],
        **more,
    }


KEY = {"layer": 1, "kind": "file", "bytes": 7, "by": 2, "how": "deleted"}
DATA: dict[str, Any] = {
    "kind": "container",
    "name": "<web>",
    "image": {"id": "sha256:1", "tags": [], "digests": [], "bytes": 2_000_000, "stand_in": True},
    "layers": [
        _layer(1, "image", f"COPY file:{'ab' * 32} in /", [_deed("/a/key", "added", 7)]),
        _layer(2, "image", "RUN rm /a/key", [_deed("/a/key", "deleted", 0, l1=7)]),
        _layer(3, "writable", "written", [_deed("/a/word", "replaced", 9, l1=3)]),
    ],
    "steps": [{"instruction": 'CMD ["sh"]', "comment": "", "layer": 0}],
    "folders": {
        "/": {
            "path": "/",
            "entries": [_entry("a", 3, kind="folder", layers=[3, 1]), _entry("plain", 1)],
            "left_out": 0,
        },
        "/a": {
            "path": "/a",
            "entries": [_entry("key", 0, deleted_by=2, hidden=[KEY]), _entry("word", 3)],
            "left_out": 4,
        },
    },
    "other": {
        "name": "shelf:2",
        "layers": [_layer(1, "image", "COPY", [])],
        "shared": 1,
        "differences": {
            "added": 0,
            "removed": 0,
            "changed": 1,
            "touched": 0,
            "complete": True,
            "files": [
                {
                    "path": "/a/word",
                    "how": "changed",
                    "kind": "file",
                    "before": {"layer": 1, "bytes": 3},
                    "after": {"layer": 1, "bytes": 4},
                }
            ],
        },
    },
}


def test_directories_changed_above_the_lowest_layer_are_expanded() -> None:
    assert directories_to_expand(DATA) == ["/", "/a"]


def test_rows_are_in_tree_order_and_describe_deletions_and_merges() -> None:
    rows = layers_state(DATA)["rows"]
    assert [row["path"] for row in rows] == ["/a", "/a/key", "/a/word", "/a/…", "/plain"]
    assert rows[1]["gone"]
    assert rows[1]["words"] == "deleted by layer 2, still in layer 1"
    assert rows[0]["words"] == "merged from layers 1, 3"


def test_only_what_is_new_in_the_containers_own_layer_lights_up() -> None:
    assert layers_state(DATA)["lit"] == ["/a/word"]
    assert layers_state(DATA, seen=["/a/word"])["lit"] == []


def test_the_description_of_the_space_names_the_most_wasteful_file() -> None:
    _, _, caption = draw_space(layers_state(DATA))
    assert caption.endswith("The list begins with /a/key.")


def test_the_text_names_wasted_space_and_copied_up_files() -> None:
    text = describe(layers_state(DATA))
    assert "7B wasted" in text
    assert "~ /a/word  9B, copied up from layer 1" in text
    assert "COPY file:abababababab in /" in text
    assert "the lowest 1 layer is the same; files: 1 changed" in text
    assert "≠ /a/word  changed: here 3B in layer 1, there 4B in layer 1" in text


def test_files_of_only_one_image_are_marked() -> None:
    gone = {"path": "/a/key", "how": "added", "before": None, "after": {"layer": 1, "bytes": 7}}
    differences = {"added": 1, "removed": 0, "changed": 0, "touched": 0, "files": [gone]}
    other = layers_state({**DATA, "other": {**DATA["other"], "differences": differences}})["other"]
    assert other["counts"] == "1 only in shelf:2"
    assert other["files"][0]["words"] == "only in shelf:2: 7B in layer 1"


def test_the_layers_drawing_is_well_formed_and_escapes_names() -> None:
    state = layers_state(DATA)
    root = ElementTree.fromstring(draw(state))
    texts = "".join(root.itertext())
    assert "Layers of container <web>" in texts
    assert "deleted by layer 2, still in layer 1" in texts


def _container(*written: dict[str, Any], layers: int = 1) -> dict[str, Any]:
    return layers_state(_running(*written, layers=layers))


def _running(*written: dict[str, Any], layers: int = 1) -> dict[str, Any]:
    files = [_deed("/etc/a", "added", 7), _deed("/b", "added", 3), _deed("/c", "added", 5)]
    stack = [_layer(number, "image", "RUN", []) for number in range(2, layers + 1)]
    top = [_layer(layers + 1, "init", "", []), _layer(layers + 2, "writable", "", list(written))]
    stack = [_layer(1, "image", "ADD", files), *stack, *top]
    container = {"state": "running", "context": "default", "name": "web"}
    return {**DATA, **container, "layers": stack, "folders": {}, "other": None}


def _heights(state: dict[str, Any], key: str) -> list[float]:
    """Return where the part `key` is in each step of its column."""
    frames = [frame for frame in state["frames"] if frame.time == key.partition(":")[0]]
    return [part.y for frame in frames for part in frame.things if part.key == key]


def test_the_animation_shows_reads_copy_up_and_whiteouts() -> None:
    state = _container(_deed("/b", "replaced", 9, l1=3), _deed("/c", "deleted", 0, l1=5))
    falling = _heights(state, "Read:token")
    assert falling == sorted(set(falling))
    assert len(falling) == 3
    original, copied, changed = _heights(state, "Write:upper")
    assert copied == changed < original == _heights(state, "Write:lower")[-1]
    assert _heights(state, "Delete:upper")[-1] == copied
    text = describe(state)
    assert "The container wrote to /b" in text
    assert "The 5B stay in layer 1" in text
    assert "what if" not in draw(state)


def test_a_write_that_has_not_happened_is_marked_as_such() -> None:
    state = _container()
    assert "Suppose that the container writes to /etc/a" in describe(state)
    assert "Write (what if)" in draw(state)


def test_the_last_step_of_a_topic_says_what_happened_and_the_first_that_it_has_not_yet() -> None:
    state = _container(_deed("/b", "replaced", 9, l1=3), _deed("/c", "deleted", 0, l1=5))
    for topic, event in (("Write", "The container wrote"), ("Delete", "The container deleted")):
        first, *_, last = (frame.say for frame in state["frames"] if frame.time == topic)
        assert first.startswith("Before the")
        assert last.startswith(event)


def test_what_only_the_container_hides_is_not_the_images_waste() -> None:
    text = describe(_container(_deed("/b", "replaced", 9, l1=3)))
    assert "Wasted space in the image\n  none" in text
    assert "Hidden by this container, but still stored\n        3B  /b" in text


def test_a_larger_layer_is_a_higher_box() -> None:
    data = _running()
    data["layers"][-1]["bytes"] = data["layers"][0]["bytes"]
    empty = data["layers"][-1] | {"bytes": 0}
    other = {**DATA["other"], "writable": empty}
    state = layers_state({**data, "other": other})
    boxes = ElementTree.fromstring(f"<g>{state['parts'][0]}</g>").iter("rect")
    larger, smaller = (float(box.get("height")) for box in boxes if box.get("stroke") == "#009E73")
    assert larger > 2 * smaller


def _moments(experiment: Experiment, data: dict[str, Any]) -> list[Snapshot]:
    return experiment.snapshots(data, layers_facts(data)["layers"])


def test_the_experiment_tells_a_copy_from_a_second_write_and_a_whiteout() -> None:
    experiment = Experiment("default")
    actions = experiment.update(_running(), "")
    assert [moment.changed for moment in _moments(experiment, _running())] == [[]]
    commands = [action["command"] for action in actions if action["group"] == "/b"]
    assert commands == ["docker exec web sh -c 'printf x >> /b'", "docker exec web rm /b"]
    for deed, words in (
        (_deed("/b", "replaced", 4, l1=3), "copied the whole file, 3B"),
        (_deed("/b", "replaced", 5, l1=3), "again"),
        (_deed("/b", "deleted", 0, l1=3), "a whiteout, and its 3B stay"),
    ):
        actions = experiment.update(_running(deed), "")
        now = _moments(experiment, _running(deed))[-1]
        assert words in now.say
        assert now.changed == ["/b"]
    assert "/b" not in [action["group"] for action in actions]
    experiment.update(_running(deed), "")
    assert len(_moments(experiment, _running(deed))) == 4, "only a change is a new moment"


def test_the_experiment_fills_its_pane_and_a_copy_rises_from_its_original() -> None:
    experiment, pool, data = (
        Experiment("default"),
        ShapePool(),
        _running(_deed("/b", "replaced", 4, l1=3)),
    )
    experiment.update(data, "/b")
    (frame,) = draw_experiment(_moments(experiment, data), pool, 600, 380)
    assert 370 <= frame.height <= 380
    (copy,) = [pool.parts[thing.part] for thing in frame.things if thing.key == "upper:/b"]
    assert float(re.search(r"--from:0 (\S+)px", copy)[1]) > 0


def test_the_experiment_leaves_a_containers_own_files_alone() -> None:
    experiment = Experiment("default")
    actions = experiment.update(_running(_deed("/orders.db", "added", 9)), "/orders.db")
    assert "/orders.db" in experiment.paths
    assert "/orders.db" not in [action["group"] for action in actions]
    assert experiment.update(_running() | {"state": "exited"}, "") == []


def test_a_file_name_stays_one_word_of_the_command() -> None:
    data, path = _running(), "/a; reboot '<b>"
    data["layers"][0]["deeds"].append(_deed(path, "added", 1))
    experiment, pool = Experiment("default"), ShapePool()
    append, delete = experiment.update(data, path)[-2:]
    assert shlex.split(shlex.split(append["command"])[-1]) == ["printf", "x", ">>", path]
    assert shlex.split(delete["command"])[-1] == path
    assert list(draw_experiment(_moments(experiment, data), pool, 600))
    for part in pool.parts:
        assert ElementTree.fromstring(f"<g>{part}</g>").find(".//b") is None


def test_a_tall_stack_is_folded() -> None:
    state = _container(layers=100)
    assert state["frames"][0].height < 500
    assert "Layers 6 to 100" in draw(state)


def test_shared_layers_are_drawn_and_counted_once() -> None:
    state = layers_state(DATA)
    sharing = state["frames"][0]
    assert "together the images take 1.5MB, not 2.5MB" in sharing.say
    assert state["parts"][sharing.things[0].part].count(">Layer 1<") == 1


def test_an_image_without_layers_is_drawn() -> None:
    empty = layers_state({**DATA, "kind": "image", "layers": [], "folders": {}, "other": None})
    assert "This image has no layers." in draw(empty)


def test_typed_input_becomes_the_query() -> None:
    assert query_of(["a", "b"], ["/"]) == {"of": "a", "path": ["/"], "other": "b"}
