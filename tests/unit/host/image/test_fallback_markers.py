"""A lab whose home is on overlayfs, as inside a container, cannot write the kernel's markers."""

import errno
import os

import pytest

from labkit.host.image.layers import whiteouts
from labkit.host.image.layers.changes import overlay_changes
from labkit.host.image.layers.diff import write_upper
from labkit.host.image.layers.union import UnionView
from tests.unit.host.image.listings import unpack, visible
from tests.unit.host.image.trees import opened, read_members

pytestmark = pytest.mark.chown  # only such a user may set an attribute on a file of mode 0
LOWER = "a/ a/old b/ b/old file"


@pytest.fixture(autouse=True)
def on_overlayfs(monkeypatch):
    """Make the kernel refuse a whiteout device and the attributes of overlayfs."""
    setxattr = os.setxattr

    def refuse(*args, **kwargs):
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    def set_other_xattr(path, name, *args, **kwargs):
        return refuse() if ".overlay." in name else setxattr(path, name, *args, **kwargs)

    monkeypatch.setattr(os, "mknod", refuse)
    monkeypatch.setattr(os, "setxattr", set_other_xattr)
    monkeypatch.setattr(whiteouts, "_file_system_type", lambda path: whiteouts._OVERLAYFS)
    monkeypatch.setattr(whiteouts, "_fallback_by_device", {})


@pytest.mark.parametrize(
    ("upper", "expected"),
    [
        (".wh.file a/.wh.old", "a/ b/ b/old"),
        ("a/.wh..wh..opq a/new", "a/ a/new b/ b/old file"),
        (".wh.a a/ a/new", "a/ a/new b/ b/old file"),
        (".wh.a a/new", "a/ a/new b/ b/old file"),
        (".wh.file file=new", "a/ a/old b/ b/old file=new"),
    ],
)
def test_a_whiteout_still_hides_the_lower_layers(tmp_path, upper, expected):
    assert visible(unpack(tmp_path, [LOWER, upper])) == expected


def test_a_deletion_is_listed_and_committed_as_one(tmp_path):
    upper, lower = unpack(tmp_path, [LOWER, "a/ a/.wh.old b/ b/.wh..wh..opq empty"])
    with opened(upper) as root, UnionView([lower]) as image:
        changes = [f"{change.letter} {change.path}" for change in overlay_changes(image, root)]
        members = read_members(lambda writer: write_upper(root, writer))
    assert changes == ["C /a", "D /a/old", "C /b", "D /b/old", "A /empty"]
    assert [member.name for member in members] == ["a", "a/.wh.old", "b", "b/.wh..wh..opq", "empty"]
