"""Links of another tree are followed in that tree, wherever they lead."""

import os
import tempfile
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from labkit.host.image.confined_fs import path_in_process_root, resolve_in_root

pytestmark = pytest.mark.long

NAMES = st.sampled_from(["a", "b", "c"])
PATHS = st.lists(NAMES, min_size=1, max_size=3).map("/".join)


@given(
    st.dictionaries(PATHS, st.tuples(st.sampled_from(["", "/"]), PATHS), max_size=6),
    st.lists(PATHS, max_size=4),
    PATHS,
)
@example({"a": ("/", "c"), "a/c": ("", "a"), "b": ("", "a/c")}, ["c/a"], "b")
def test_resolve_in_root_agrees_with_the_kernels_path_resolution(links, folders, path):
    """Beside a twin whose absolute links begin with its own place, which the kernel can follow."""
    with tempfile.TemporaryDirectory() as name:
        tree, twin = Path(name, "tree").resolve(), Path(name, "twin").resolve()
        for root in (tree, twin):
            root.mkdir()
            for folder in folders:
                (root / folder).mkdir(parents=True, exist_ok=True)
        for file_path, (start, target) in links.items():
            link = twin / file_path
            if not os.path.lexists(link) and link.parent.is_dir():
                # Only the twin can say where this is: the tree's absolute links lead out of it.
                place = link.parent.resolve().relative_to(twin) / link.name
                (tree / place).symlink_to(start + target)
                (twin / place).symlink_to(twin / target if start else target)
        try:
            expected = os.path.realpath(twin / path, strict=True)
        except OSError:
            return  # nothing there, or a circle
        root = os.open(tree, os.O_PATH)
        try:
            assert resolve_in_root(root, path) == (expected.removeprefix(str(twin)) or "/")
        finally:
            os.close(root)


def test_links_of_a_process_tree_are_followed_there(tmp_path):
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "real")
    top = f"/proc/{os.getpid()}/root"
    assert path_in_process_root(os.getpid(), f"{tmp_path}/link/new") == f"{top}{tmp_path}/real/new"
