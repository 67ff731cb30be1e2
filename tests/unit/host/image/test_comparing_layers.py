"""What differs between trees: `docker diff`, the comparison of two images, and a commit's layer."""

import socket

import pytest

from labkit.host.image.layers import compare as comparison
from labkit.host.image.layers.changes import overlay_changes, tree_changes
from labkit.host.image.layers.diff import diff_trees, write_upper
from labkit.host.image.layers.listing import NumberedLayer
from labkit.host.image.layers.union import UnionView
from labkit.host.image.tar.entry import TarEntry
from tests.support.tar_trees import write_tree
from tests.unit.host.image.listings import unpack
from tests.unit.host.image.trees import opened, read_members

IMAGE = "etc/ etc/ssl/ etc/ssl/cert=old etc/motd=old tmp/ file=old u/ u/v/ u/v/w/ u/v/w/old"
LATER = 10**18


def docker_diff(root, written, deletions):
    """Return the lines for a container of IMAGE, with overlayfs or on a whole copy."""
    container = unpack(root / "container", [IMAGE, written], deletions)
    with UnionView(unpack(root / "image", [IMAGE])) as image:
        if deletions == "overlay":
            with opened(container[0]) as upper:
                changes = overlay_changes(image, upper)
        else:
            with UnionView(container) as tree:
                changes = tree_changes(image, tree)
    return ", ".join(f"{change.letter} {change.path}" for change in changes)


@pytest.mark.parametrize("deletions", ["overlay", "merge"])
@pytest.mark.parametrize(
    ("written", "expected"),
    [
        pytest.param("etc/ etc/ssl/", "", id="only copied up"),
        pytest.param("file=longer", "C /file", id="edited"),
        pytest.param(
            "u/ u/v/ u/v/w/ u/v/w/old=longer",
            "C /u, C /u/v, C /u/v/w, C /u/v/w/old",
            id="edited deeply, as recorded on Docker Engine 28.5",
        ),
        pytest.param("tmp/ tmp/new", "C /tmp, A /tmp/new", id="added"),
        pytest.param("tmp/ tmp/a/ tmp/a/b", "C /tmp, A /tmp/a, A /tmp/a/b", id="added deeply"),
        pytest.param("etc/ etc/.wh.motd", "C /etc, D /etc/motd", id="deleted"),
        pytest.param(".wh.etc .wh.file", "D /etc, D /file", id="a tree is one deletion"),
        pytest.param(".wh.never new", "A /new", id="created and deleted again"),
        pytest.param("etc", "C /etc", id="directory to file"),
        pytest.param("file/ file/x", "C /file, A /file/x", id="file to directory"),
        pytest.param(".wh.file file/ file/x", "C /file, A /file/x", id="file to opaque directory"),
        pytest.param("a/ a/z a-b", "A /a, A /a/z, A /a-b", id="a directory precedes its neighbour"),
        pytest.param([TarEntry("tmp", "dir", 0o700)], "C /tmp", id="chmod"),
        pytest.param([TarEntry("tmp", "dir", 0o755, mtime_ns=LATER)], "C /tmp", id="touch"),
        pytest.param(
            ".wh.etc etc/ etc/new",
            "C /etc, D /etc/motd, A /etc/new, D /etc/ssl",
            id="recreated directory",
        ),
        pytest.param(
            ".wh.etc etc/ etc/motd=longer etc/new etc/ssl/ etc/ssl/key",
            "C /etc, C /etc/motd, A /etc/new, C /etc/ssl, D /etc/ssl/cert, A /etc/ssl/key",
            id="recreated directory with the old names",
        ),
        pytest.param(
            ".wh.u u/ u/v/ u/v/w/",
            "C /u, C /u/v, C /u/v/w, D /u/v/w/old",
            id="recreated at every depth",
        ),
        pytest.param(
            "u/ u/.wh.v u/v/ u/v/w/",
            "C /u, C /u/v, C /u/v/w, D /u/v/w/old",
            id="recreated below the top",
        ),
        pytest.param(
            "etc/ etc/.wh.ssl etc/ssl/ etc/ssl/cert=longer etc/motd=longer etc/new tmp/",
            "C /etc, C /etc/motd, A /etc/new, C /etc/ssl, C /etc/ssl/cert",
            id="the neighbours of a recreated directory",
        ),
    ],
)
def test_docker_diff_compares_the_container_with_its_image(tmp_path, deletions, written, expected):
    assert docker_diff(tmp_path, written, deletions) == expected


def compare(root, before, after):
    """Compare two images that have IMAGE and then layers of their own."""
    base, stacks = unpack(root / "base", [IMAGE]), []
    for name, listings in (("before", before), ("after", after)):
        paths = [*unpack(root / name, listings), *base]
        stacks.append([NumberedLayer(len(paths) - n, path) for n, path in enumerate(paths)])
    return comparison.compare(*stacks, shared=1)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ([], ["etc/ file=old"], ""),
        ([], ["file=new"], "changed /file"),
        ([], ["file=older"], "changed /file"),
        (["x"], [[TarEntry("x", mode=0o755)]], "touched /x"),
        (["x"], [[TarEntry("x", mtime_ns=LATER)]], "touched /x"),
        (["x"], [[TarEntry("x", "fifo")]], "changed /x"),
        ([[TarEntry("x", "fifo")]], [[TarEntry("x", "fifo")]], ""),
        (["x->a y->a"], ["x->a y->b"], "changed /y"),
        ([], ["x", ".wh.x"], ""),
        ([], ["a/ a/b/ a/b/c a-b"], "added /a/b/c, added /a-b"),
        (["a/ a/z=1 a-b=1"], ["a/ a/z=2 a-b=2"], "changed /a/z, changed /a-b"),
        (["x/ x/.wh..wh..opq"], [], ""),
        ([], [".wh.etc"], "removed /etc/motd, removed /etc/ssl/cert"),
        ([".wh.etc"], [], "added /etc/motd, added /etc/ssl/cert"),
        (["x/ x/a"], ["x"], "removed /x/a, added /x"),
        (["x"], ["x/ x/a"], "removed /x, added /x/a"),
        ([], ["x/ x/a x/b"], "added /x/a, added /x/b"),
        (["x/ x/a x/b"], [], "removed /x/a, removed /x/b"),
        ([], ["etc/ etc/.wh..wh..opq etc/motd=old"], "removed /etc/ssl/cert"),
        (["etc/ etc/.wh..wh..opq etc/motd=old"], [], "added /etc/ssl/cert"),
        ([], [".wh.etc", "etc/ etc/motd=old"], "removed /etc/ssl/cert"),
        (["x/ x/.wh..wh..opq x/a"], ["x"], "removed /x/a, added /x"),
    ],
)
def test_two_images_differ_in_the_files_that_a_container_sees(tmp_path, before, after, expected):
    result = compare(tmp_path, before, after)
    assert ", ".join(f"{row['how']} {row['path']}" for row in result["files"]) == expected
    for how in ("added", "removed", "changed", "touched"):
        assert result[how] == expected.count(how)
    assert result["complete"]


def test_each_difference_names_the_layer_and_the_size_on_both_sides(tmp_path):
    assert compare(tmp_path, [], ["link->abcd", "file=longer"])["files"] == [
        {
            "path": "/file",
            "how": "changed",
            "kind": "file",
            "before": {"layer": 1, "bytes": 3},
            "after": {"layer": 3, "bytes": 6},
        },
        {
            "path": "/link",
            "how": "added",
            "kind": "link",
            "before": None,
            "after": {"layer": 2, "bytes": 4},
        },
    ]


def test_a_large_file_is_compared_to_its_last_byte(tmp_path):
    start = "x" * 600_000
    rows = compare(tmp_path, [f"a={start}1 b={start}1"], [f"a={start}1 b={start}2"])["files"]
    assert [row["path"] for row in rows] == ["/b"]


def test_a_long_list_is_cut_but_counted_whole(tmp_path, monkeypatch):
    monkeypatch.setattr(comparison, "_LISTED_MAX", 2)
    result = compare(tmp_path, [], ["a b c"])
    assert (len(result["files"]), result["added"]) == (2, 3)


@pytest.mark.parametrize(("files", "is_complete"), [("a b", True), ("a b c", False)])
def test_a_comparison_that_gave_up_says_so(tmp_path, monkeypatch, files, is_complete):
    monkeypatch.setattr(comparison, "_WALKED_MAX", 2)
    assert compare(tmp_path, [], [files])["complete"] is is_complete


def test_files_too_large_to_read_are_compared_by_their_times(tmp_path, monkeypatch):
    monkeypatch.setattr(comparison, "_COMPARED_BYTES_MAX", 2)
    after = [(TarEntry("a"), b"old"), (TarEntry("b", mtime_ns=LATER), b"new")]
    rows = compare(tmp_path, ["a=old b=old"], [after])["files"]
    assert [(row["how"], row["path"]) for row in rows] == [("changed", "/b")]


def changeset(root, before, after):
    """Return the names in the layer that turns one tree into another."""
    [old], [new] = unpack(root / "old", [before]), unpack(root / "new", [after])
    with opened(old) as lower, opened(new) as upper:
        members = read_members(lambda writer: diff_trees(lower, upper, writer))
    return " ".join(member.name for member in members)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        pytest.param("a/ a/b/ a/b/x=1 a/l->b", "a/ a/b/ a/b/x=1 a/l->b", "", id="nothing"),
        pytest.param("a/ a/b/ a/b/x=1", "a/ a/b/ a/b/x=2", "a/b/x", id="same size and time"),
        pytest.param("a/ a/x=1 x=2", "a/ a/x=2 x=2", "a/x", id="a namesake in the root"),
        pytest.param("x->a", "x->b", "x", id="a link's target"),
        pytest.param("x", [TarEntry("x", mode=0o755)], "x", id="mode"),
        pytest.param("x", [TarEntry("x", xattrs={"user.a": b"1"})], "x", id="attribute"),
        pytest.param("a=1 b=1", "a=1 b=>a", "a b", id="now one file"),
        pytest.param("a=1 b=>a", "a=1 b=1", "a b", id="now two files"),
        pytest.param("a=1 b=>a c=1 d=>c", "a=1 c=>a b=1 d=>b", "a b c d", id="other pairs"),
        pytest.param("a/ a/b/ a/b/x", "a/ a/b/", "a/b/.wh.x", id="deleted"),
        pytest.param("a/ a/b/ a/b/x", "c", "c .wh.a", id="a tree is one whiteout"),
        pytest.param("a/ a/x", "a", "a", id="a replaced tree needs none"),
    ],
)
def test_a_layer_holds_only_the_changes(tmp_path, before, after, expected):
    assert changeset(tmp_path, before, after) == expected


def test_a_commit_writes_the_markers_of_overlayfs_as_whiteouts(tmp_path):
    [upper] = unpack(tmp_path, [".wh.a b/ b/c/ b/c/.wh..wh..opq b/c/new b/d/ b/d/.wh.x"])
    with opened(upper) as root:
        members = read_members(lambda writer: write_upper(root, writer))
    names = [".wh.a", "b", "b/c", "b/c/.wh..wh..opq", "b/c/new", "b/d", "b/d/.wh.x"]
    assert [member.name for member in members] == names
    whiteouts = [member for member in members if ".wh." in member.name]
    assert all(member.isfile() and member.size == 0 for member in whiteouts)


def test_an_export_stores_a_hard_linked_file_once_and_no_socket(tmp_path, monkeypatch):
    [tree] = unpack(tmp_path, ["a=text b=>a c=other d=>c"])
    monkeypatch.chdir(tree)
    with socket.socket(socket.AF_UNIX) as server, opened(tree) as root:
        server.bind("socket")
        members = read_members(lambda writer: write_tree(root, writer))
    rows = [(member.name, member.size, member.linkname) for member in members]
    assert rows == [("a", 4, ""), ("b", 0, "a"), ("c", 5, ""), ("d", 0, "c")]
