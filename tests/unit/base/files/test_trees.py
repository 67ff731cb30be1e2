"""Users' trees of any depth are walked, or refused with the limit."""

import os
import subprocess

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.files.trees import TREE_DEPTH_MAX, copy_tree, is_executable, paths_below, walk_tree
from labkit.lessons.recording.folder import work_files
from labkit.records.labs.trash import files_in


def test_it_walks_as_the_standard_library_does(tmp_path):
    for name in ("a/b/c", "a/.d", "e"):
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "file").touch()
    (tmp_path / "a/loop").symlink_to(tmp_path)
    assert list(walk_tree(tmp_path)) == list(os.walk(tmp_path))
    assert paths_below(tmp_path) == sorted(tmp_path.rglob("*"))


def test_a_tree_deeper_than_pythons_stack(tmp_path):
    deep = "/".join("d" * 1100)
    subprocess.run(["mkdir", "-p", tmp_path / deep], check=True)
    try:
        (tmp_path / deep / "file").touch()
        assert work_files(tmp_path) == list(files_in(tmp_path)) == [f"{deep}/file"]
        with pytest.raises(InvalidParameter, match=f"over {TREE_DEPTH_MAX} levels"):
            paths_below(tmp_path)
    finally:
        subprocess.run(["rm", "-r", tmp_path / "d"], check=True)


def test_a_copy_has_the_modes_and_the_links_that_stay_in_the_tree(tmp_path):
    source, target = tmp_path / "source", tmp_path / "target"
    (source / "bin").mkdir(parents=True)
    (source / "bin/run").touch(0o755)
    links = {"near": "bin/run", "far": source / "bin", "here": ".", "up": "here/..", "out": "/"}
    for name, text in links.items():
        (source / name).symlink_to(text)
    assert sorted(map(str, copy_tree(source, target))) == ["out", "up"]
    copied = {path.name: os.readlink(path) for path in target.iterdir() if path.is_symlink()}
    assert copied == {"near": "bin/run", "far": "bin", "here": "."}
    assert is_executable(target / "near")
