"""Random trees as layers, mounted by the kernel's own overlayfs: what containers see of them."""

from __future__ import annotations

import pickle
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from hypothesis import given

from labkit.host.image.layers.diff import diff_trees, write_upper
from tests.support.tar_trees import write_tree
from tests.unit.host.image.random_trees import examples, trees
from tests.unit.host.image.trees import Tree, apply, archive, describe, make, opened

ROOT = Path(__file__).parents[4]
pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("unshare") is None, reason="unshare is not installed"),
]

_MOUNTED = """
import pickle, subprocess, sys
from pathlib import Path
sys.path[:0] = sys.argv[2:]
from tests.unit.host.image.trees import describe
seen = describe(Path("merged"))
if sys.argv[1]:
    # As a container does it: a folder that is gone, a name that comes back as another kind.
    subprocess.run(["rm", "-rf", "merged/a"], check=True)
    subprocess.run(["mkdir", "merged/a"], check=True)
sys.stdout.buffer.write(pickle.dumps((seen, describe(Path("merged")))))
"""


def mounted(folder: Path, *, change: bool = False) -> tuple[object, object]:
    """What stands in the stack upper, layer, lower; and after a removal, if `change`."""
    for name in ("merged", "upper", "work"):
        (folder / name).mkdir()
    command = (
        'mount -t overlay overlay -o "lowerdir=layer:lower,upperdir=upper,workdir=work" merged '
        '&& exec "$@"'
    )
    argv = [sys.executable, "-c", _MOUNTED, "y" * change, str(ROOT)]
    result = subprocess.run(
        ["unshare", "-m", "sh", "-euc", command, "sh", *argv],
        cwd=folder, capture_output=True, check=False,
    )  # fmt: skip
    assert result.returncode == 0, result.stderr.decode()
    report: tuple[object, object] = pickle.loads(result.stdout)
    return report


@examples(25)
@given(trees(), trees())
def test_diff_layers_round_trip_through_an_overlay_mount(before: Tree, after: Tree) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        make(folder / "a", before)
        make(folder / "b", after, mtime_ns=1_700_000_000_000_000_001)
        with opened(folder / "a") as old, opened(folder / "b") as new:
            apply(archive(lambda writer: write_tree(old, writer)), folder / "lower", "overlay")
            layer = archive(lambda writer: diff_trees(old, new, writer))
        apply(layer, folder / "layer", "overlay")
        observed, changed = mounted(folder, change=True)
        assert observed == describe(folder / "b")
        with opened(folder / "upper") as fd:
            apply(archive(lambda writer: write_upper(fd, writer)), folder / "b")
        assert describe(folder / "b") == changed
