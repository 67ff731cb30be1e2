"""One read of a file: where the lookup goes, and where it ends."""

from __future__ import annotations

from typing import Any

from labkit.views.layers.steps import read_steps

KINDS = ["image", "image", "init", "writable"]


def _data(kinds: list[str], **files: dict[str, Any]) -> dict[str, Any]:
    entries = [
        {"name": name, "kind": "file", "bytes": 7, "deleted_by": 0, "hidden": [], **entry}
        for name, entry in files.items()
    ]
    layers = [
        {"number": number, "kind": kind, "deeds": []} for number, kind in enumerate(kinds, start=1)
    ]
    return {"layers": layers, "folders": {"/a": {"entries": entries}}}


def _way(data: dict[str, Any], path: str = "/a/f") -> list[tuple[int, str]]:
    steps = read_steps(data, path)
    assert steps is not None
    assert steps["path"] == path
    return [(step["layer"], step["mark"]) for step in steps["steps"][1:]]


def _hidden(layer: int) -> dict[str, Any]:
    return {"layer": layer, "kind": "file", "bytes": 5, "by": 9, "how": "replaced"}


def test_a_file_of_the_image_is_found_below() -> None:
    assert _way(_data(KINDS, f={"layer": 2})) == [
        (4, "not here"),
        (3, "not here"),
        (2, "read here"),
    ]


def test_a_file_that_the_container_wrote_is_read_from_the_top() -> None:
    data = _data(KINDS, f={"layer": 4, "hidden": [_hidden(1)]})
    assert _way(data) == [(4, "read here")]
    assert _way(_data(KINDS, f={"layer": 4})) == [(4, "read here")]


def test_the_search_for_a_deleted_file_ends_where_it_was_deleted() -> None:
    data = _data(KINDS, f={"layer": 0, "deleted_by": 2, "hidden": [_hidden(1)]})
    assert _way(data) == [(4, "not here"), (3, "not here"), (2, "deleted here")]
    assert "still in layer 1 (5B)" in read_steps(data)["steps"][-1]["say"]


def test_an_image_has_no_writable_layer() -> None:
    assert _way(_data(["image", "image"], f={"layer": 1})) == [(2, "not here"), (1, "read here")]


def test_a_full_copy_is_not_shown_as_a_stack() -> None:
    assert _way(_data(["image", "writable"], f={"layer": 1})) == [(2, "read here")]


def test_without_a_choice_an_unchanged_file_of_the_lowest_layer_is_read() -> None:
    files = {"own": {"layer": 4}, "low": {"layer": 1}, "over": {"layer": 2, "hidden": [_hidden(1)]}}
    assert read_steps(_data(KINDS, **files))["path"] == "/a/low"
    assert read_steps(_data(KINDS)) is None


def test_a_file_in_a_deleted_directory_is_no_example() -> None:
    data = _data(KINDS)
    added = {"how": "added", "kind": "file", "bytes": 7, "hides": []}
    data["layers"][0]["deeds"] = [{**added, "path": "/b/f"}, {**added, "path": "/c/longer"}]
    data["layers"][1]["deeds"] = [{**added, "path": "/b", "how": "deleted", "kind": "folder"}]
    assert read_steps(data)["path"] == "/c/longer"
