"""Applying a layer, by the rules of the OCI image specification (layer.md)."""

import errno
import io
import os
import stat

import pytest

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.host.image.layers.apply import LayerApplier
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import TarReader
from tests.unit.host.image.listings import layer, unpack, visible
from tests.unit.host.image.trees import apply, members, opened

both_ways = pytest.mark.parametrize("deletions", ["overlay", "merge"])
LOWER = "a/ a/b/ a/b/old a/file other"


@both_ways
@pytest.mark.parametrize(
    ("upper", "expected"),
    [
        pytest.param("a/.wh.file", "a/ a/b/ a/b/old other", id="a file"),
        pytest.param(".wh.a", "other", id="a directory"),
        pytest.param("a/.wh.missing", LOWER, id="nothing"),
        pytest.param("a/ a/.wh..wh..opq", "a/ other", id="opaque"),
        pytest.param("a/.wh..wh..opq a/b/ a/b/new", "a/ a/b/ a/b/new other", id="opaque first"),
        pytest.param("a/b/ a/b/new a/.wh..wh..opq", "a/ a/b/ a/b/new other", id="opaque last"),
        pytest.param("a/b/new a/b/.wh..wh..opq", "a/ a/b/ a/b/new a/file other", id="opaque below"),
        pytest.param(".wh.a a/ a/new", "a/ a/new other", id="before its directory"),
        pytest.param(".wh.a a/b/new", "a/ a/b/ a/b/new other", id="before an implied directory"),
        pytest.param("a/b/new .wh.a", "a/ a/b/ a/b/new other", id="after its directory"),
        pytest.param("a/b/new a/.wh.b a/.wh.file", "a/ a/b/ a/b/new other", id="after, below"),
        pytest.param(".wh.other other=new", f"{LOWER}=new", id="before its file"),
        pytest.param("other=new .wh.other", f"{LOWER}=new", id="after its file"),
        pytest.param("a/b->../other a/.wh.b", "a/ a/b a/file other", id="after its link"),
    ],
)
def test_a_whiteout_hides_the_lower_layers_and_never_its_own(tmp_path, deletions, upper, expected):
    assert visible(unpack(tmp_path, [LOWER, upper], deletions)) == expected


def test_the_bookkeeping_of_aufs_leaves_nothing_behind(tmp_path):
    apply(layer(".wh..wh.plnk"), tmp_path, "overlay")
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("name", ["", ".", ".."])
def test_a_whiteout_cannot_delete_its_own_directory_or_the_one_above(tmp_path, name):
    [root] = unpack(tmp_path, [LOWER], "merge")
    with pytest.raises(InvalidParameter, match="deletion"):
        apply(layer(f"a/b/.wh.{name}"), root)
    assert visible([root]) == LOWER


def test_a_whiteout_in_a_missing_directory_does_not_create_it(tmp_path):
    assert visible(unpack(tmp_path, ["file", "gone/.wh.x"], "merge")) == "file"


@both_ways
@pytest.mark.parametrize(
    ("lower", "upper", "expected"),
    [
        ("x/ x/old", "x/ x/new", "x/ x/new x/old"),
        ("x/ x/old", "x=new", "x=new"),
        ("x=old", "x/ x/new", "x/ x/new"),
        ("x=longer", "x=new", "x=new"),
        ("t=old x->t", "x=new", "t=old x=new"),
        ("t=old x=>t", "x=new", "t=old x=new"),
        ("x=old", "t=new x=>t", "t=new x=new"),
        ("d/ d/x=old", "d/t=new d/x=>d/t d/x=>d/t", "d/ d/t=new d/x=new"),
        ("x=old", "t=new t=>t", "t=new x=old"),
        ("y", "x/ x/a x=file x/ x/b", "x/ x/b y"),
    ],
)
def test_an_entry_replaces_its_path_unless_both_are_directories(
    tmp_path, deletions, lower, upper, expected
):
    assert visible(unpack(tmp_path, [lower, upper], deletions)) == expected


@pytest.mark.parametrize(
    ("listing", "is_symlink"),
    [("t s->t x=>s", True), ("t s->t x=>t x=>s", True), ("t x->t x=>t", False)],
)
def test_a_hard_link_tells_a_symbolic_link_from_its_target(tmp_path, listing, is_symlink):
    apply(layer(listing), tmp_path)
    assert (tmp_path / "x").is_symlink() is is_symlink


@pytest.mark.parametrize("name", [".", "d"])
def test_a_directory_gets_the_attributes_of_its_latest_entry(tmp_path, name):
    apply(members(TarEntry(name, "dir", 0o700, xattrs={"user.a": b"1"})), tmp_path)
    directory = TarEntry(name, "dir", 0o751, mtime_ns=10**18, xattrs={"user.a": b"2"})
    apply(members(directory, TarEntry(f"{name}/file")), tmp_path)
    status = (tmp_path / name).stat()
    assert (stat.S_IMODE(status.st_mode), status.st_mtime_ns) == (0o751, 10**18)
    assert os.getxattr(tmp_path / name, "user.a") == b"2"


def test_a_directory_loses_the_attributes_that_its_latest_entry_lacks(tmp_path):
    apply(members(TarEntry("d", "dir", 0o755, xattrs={"user.old": b"1"})), tmp_path)
    apply(layer("d/"), tmp_path)
    assert os.listxattr(tmp_path / "d") == []


def test_directories_that_the_archive_omits_are_readable_by_every_user(tmp_path):
    apply(layer("a/b/c/file"), tmp_path)
    modes = [stat.S_IMODE((tmp_path / name).stat().st_mode) for name in ("a", "a/b", "a/b/c")]
    assert modes == [0o755] * 3


def test_a_missing_directory_is_created_behind_a_link(tmp_path):
    apply(layer("usr/ usr/lib/ lib->/usr/lib lib/new/file"), tmp_path)
    assert (tmp_path / "usr/lib/new/file").is_file()


def test_setting_the_times_does_not_bring_back_a_replaced_directory(tmp_path):
    apply(layer("other/ d/ d/sub/ d->other"), tmp_path)
    assert os.listdir(tmp_path / "other") == []


def test_a_layers_size_is_that_of_its_files_and_link_targets(tmp_path):
    result = apply(layer("d/ a=12345 b=123 soft->abcd hard=>a .wh.old"), tmp_path)
    assert (result.size, result.entries) == (12, 6)


def test_a_sparse_file_keeps_its_holes_at_both_ends(tmp_path):
    with opened(tmp_path) as root, LayerApplier(root) as applier:
        applier.add(TarEntry("file", size=9), [(1, b"ab"), (5, b"cd")])
    assert (tmp_path / "file").read_bytes() == b"\0ab\0\0cd\0\0"


def test_a_short_write_is_continued(tmp_path, monkeypatch):
    write = os.write
    with monkeypatch.context() as patch:
        patch.setattr(os, "write", lambda fd, data: write(fd, data[:2]))
        apply(layer("file=1234567"), tmp_path)
    assert (tmp_path / "file").read_text() == "1234567"


@pytest.mark.parametrize(
    ("listing", "culprit"),
    [
        ("link=>missing", "missing"),
        ("link=>absent/file", "absent/file"),
        ("link link=>missing", "missing"),
        ("link=>.", "link"),
        ("link->", "link"),
        ("file file/below", "file/below"),
        ("link->absent link/below", "link/below"),
    ],
)
def test_an_impossible_entry_is_refused_by_name(tmp_path, listing, culprit):
    with pytest.raises(InvalidParameter, match=culprit):
        apply(layer(listing), tmp_path)
    assert not (tmp_path / "absent").exists()


def fail_with(number):
    def fail(*args, **kwargs):
        raise OSError(number, os.strerror(number))

    return fail


def test_a_full_disk_is_not_blamed_on_the_image(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(os, "write", fail_with(errno.ENOSPC))
        with pytest.raises(SystemFailure, match="big: No space left") as raised:
            apply(layer("big=1"), tmp_path)
    assert "prune" in raised.value.hint


@pytest.fixture
def unprivileged(monkeypatch):
    """Make the kernel refuse what it refuses an ordinary user."""
    monkeypatch.setattr(os, "chown", fail_with(errno.EPERM))
    monkeypatch.setattr(os, "mknod", fail_with(errno.EPERM))


@pytest.mark.usefixtures("unprivileged")
def test_what_a_user_may_not_set_is_recorded_for_each_path(tmp_path):
    owner = {"uid": 70, "gid": 71}
    archive = members(
        TarEntry(".", "dir", 0o755, **owner),
        TarEntry("var/db", "dir", 0o700, **owner),
        TarEntry("var/db/file", **owner),
        TarEntry("var/db/soft", "symlink", link="file", **owner),
        TarEntry("var/hard", "link", link="var/db/file"),
        TarEntry("dev/null", "char", 0o666, major=1, minor=3),
        TarEntry("dev/sda", "block", 0o660, major=8, minor=0),
    )
    assert apply(archive, tmp_path).refused == {
        **dict.fromkeys(["", "var/db", "var/db/file", "var/db/soft", "var/hard"], owner),
        "dev/null": {"device": ["char", 1, 3], "mode": 0o666},
        "dev/sda": {"device": ["block", 8, 0], "mode": 0o660},
    }


@pytest.mark.usefixtures("unprivileged")
@pytest.mark.parametrize("entry", [TarEntry("x", uid=70), TarEntry("x", "char", major=1, minor=3)])
def test_a_copy_that_must_be_exact_fails_instead(tmp_path, entry):
    with (
        opened(tmp_path) as root,
        LayerApplier(root, ids="require") as applier,
        pytest.raises(InvalidParameter, match="not permitted"),
    ):
        applier.add(entry)


def test_in_an_archive_that_is_no_layer_a_whiteouts_name_is_ordinary(tmp_path):
    with opened(tmp_path) as root, LayerApplier(root, deletions="none") as applier:
        applier.apply(TarReader(io.BytesIO(layer("a .wh.a"))))
    assert sorted(os.listdir(tmp_path)) == [".wh.a", "a"]
