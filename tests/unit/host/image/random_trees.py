"""Random trees for tests of layers."""

from __future__ import annotations

import os

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from tests.unit.host.image.trees import Tree

NAMES = ["a", "b", "c", "d.txt", "é", "x" * 120]
IS_ROOT = os.geteuid() == 0


def examples(number: int) -> settings:
    """That many examples, or as many as `HYPOTHESIS_PROFILE=explores` asks for."""
    if os.environ.get("HYPOTHESIS_PROFILE") == "explores":
        number = max(number, settings.default.max_examples)  # type: ignore[union-attr]
    return settings(
        deadline=None, max_examples=number, suppress_health_check=[HealthCheck.too_slow]
    )


def _owned(draw: st.DrawFn) -> tuple[dict[str, bytes], tuple[int, int]]:
    """Attributes and an owner: the user's own, as root also a file capability and strangers."""
    attributes = draw(
        st.dictionaries(st.sampled_from(["user.k", "user.é"]), st.binary(max_size=4), max_size=2)
    )
    return attributes, draw(st.sampled_from([(0, 0), (0, 0), (7, 1234)])) if IS_ROOT else (-1, -1)


@st.composite
def trees(draw: st.DrawFn) -> Tree:
    """A random small tree: folders, files, links, hard links, fifos, devices, attributes."""
    tree: Tree = {}
    folders = [""]
    kinds = ["dir", "dir", "file", "file", "symlink", "fifo", "link", *(["char"] * IS_ROOT)]
    for _ in range(draw(st.integers(0, 9))):
        parent = draw(st.sampled_from(folders))
        path = f"{parent}/{draw(st.sampled_from(NAMES))}".lstrip("/")
        if path in tree:
            continue
        kind = draw(st.sampled_from(kinds))
        files = [name for name, entry in tree.items() if entry[0] == "file"]
        if kind == "dir":
            tree[path] = ("dir", draw(st.sampled_from([0o755, 0o700, 0o1777])), *_owned(draw))
            folders.append(path)
        elif kind == "file":
            content = draw(st.binary(max_size=3) | st.just(b"z" * 700))
            mode = draw(st.sampled_from([0o644, 0o4755, 0o600]))
            tree[path] = ("file", content, mode, *_owned(draw))
            if IS_ROOT and draw(st.booleans()):
                tree[path][3]["security.capability"] = CAPABILITY
        elif kind == "symlink":
            tree[path] = ("symlink", draw(st.sampled_from(["a", "/etc", "../..", "nowhere"])))
        elif kind == "fifo":
            tree[path] = ("fifo",)
        elif kind == "char":
            tree[path] = ("char", 1, draw(st.sampled_from([3, 5])))
        elif files:
            tree[path] = ("link", draw(st.sampled_from(files)))
    return tree


CAPABILITY = bytes.fromhex("0100000200040000000000000000000000000000")
"""cap_net_bind_service+ep, as the kernel keeps it (struct vfs_cap_data, revision 2)."""
