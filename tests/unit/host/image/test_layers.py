"""Layers as archives and as trees: nothing is lost, and the same tree is the same bytes."""

from __future__ import annotations

import contextlib
import io
import os
import stat
import tarfile
import tempfile
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.base.errors import InvalidParameter
from labkit.host.image.layers.diff import diff_trees, write_upper
from labkit.host.image.layers.union import UnionView
from labkit.host.image.layers.walk import read_layer_xattrs
from labkit.host.image.tar.decompress import decompressor
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import TarReader
from tests.support.tar_trees import write_tree
from tests.unit.host.image.random_trees import examples, trees
from tests.unit.host.image.trees import Tree, apply, archive, describe, make, members, opened

pytestmark = pytest.mark.long

_slow = examples(40)


@_slow
@given(trees())
def test_a_tree_round_trips_through_an_archive(tree: Tree) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        left, other = Path(scratch, "one"), Path(scratch, "other")
        make(left, tree)
        with opened(left) as fd:
            first = archive(lambda writer: write_tree(fd, writer))
        apply(first, other)
        assert describe(other) == describe(left)
        with opened(other) as fd:
            assert archive(lambda writer: write_tree(fd, writer)) == first


@_slow
@given(trees(), trees())
def test_applying_a_diff_layer_gives_the_new_tree(before: Tree, after: Tree) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        a, b = Path(scratch, "a"), Path(scratch, "b")
        make(a, before)
        make(b, after, mtime_ns=1_700_000_000_000_000_001)
        with opened(a) as lower, opened(b) as upper:
            layer = archive(lambda writer: diff_trees(lower, upper, writer))
        apply(layer, a)
        assert describe(a) == describe(b)


@_slow
@given(trees(), trees())
def test_a_stack_of_layers_reads_as_the_second_tree(before: Tree, after: Tree) -> None:
    """Deletions as overlayfs has them: whiteouts and opaque folders instead of names gone."""
    with tempfile.TemporaryDirectory() as scratch:
        a, b, lower, upper = (Path(scratch, name) for name in ("a", "b", "lower", "upper"))
        make(a, before)
        make(b, after, mtime_ns=1_700_000_000_000_000_001)
        with opened(a) as old, opened(b) as new:
            apply(archive(lambda writer: write_tree(old, writer)), lower, "overlay")
            layer = archive(lambda writer: diff_trees(old, new, writer))
        apply(layer, upper, "overlay")
        with UnionView([upper, lower]) as union:
            assert describe_union(union) == {path: entry[:6] for path, entry in describe(b).items()}
        # The folder on top says the same as an archive again.
        with opened(upper) as fd:
            apply(archive(lambda writer: write_upper(fd, writer)), a)
        assert describe(a) == describe(b)


def describe_union(union: UnionView) -> dict[str, tuple[object, ...]]:
    """`describe` for a union that is not mounted."""
    entries: dict[str, tuple[object, ...]] = {}
    pending = [("", union.root)]
    while pending:
        above, folder = pending.pop()
        for name in union.names(folder):
            path = f"{above}/{name}".lstrip("/")
            child = union.child(folder, name)
            assert child is not None
            content: object = None
            if stat.S_ISREG(child.stat.st_mode):
                content = union.read(path)
            elif stat.S_ISLNK(child.stat.st_mode):
                content = os.readlink(name, dir_fd=child.dir_fd)
            elif child.is_dir:
                pending.append((path, child))
            info = child.stat
            xattrs = read_layer_xattrs(child.dir_fd, name)
            entries[path] = (
                info.st_mode, info.st_uid, info.st_gid, info.st_mtime_ns, content, xattrs,
            )  # fmt: skip
    return entries


@_slow
@given(trees())
def test_a_tree_does_not_differ_from_itself(tree: Tree) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        first, other = Path(scratch, "one"), Path(scratch, "other")
        make(first, tree)
        make(other, tree)
        with opened(first) as lower, opened(other) as upper:
            assert not archive(lambda writer: diff_trees(lower, upper, writer)).strip(b"\0")


@_slow
@given(trees())
def test_our_archives_interoperate_with_tarfile(tree: Tree) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        first, other = Path(scratch, "one"), Path(scratch, "other")
        make(first, tree, mtime_ns=1_600_000_000_500_000_000)
        with opened(first) as fd:
            ours = archive(lambda writer: write_tree(fd, writer))
        with tarfile.open(fileobj=io.BytesIO(ours)) as file:
            assert sorted(file.getnames()) == sorted(describe(first))
        for form in (tarfile.PAX_FORMAT, tarfile.GNU_FORMAT):
            theirs = io.BytesIO()
            with tarfile.open(fileobj=theirs, mode="w", format=form) as file:
                file.add(first, arcname=".")
            target = Path(scratch, f"other{form}")
            apply(theirs.getvalue(), target)
            assert {path: entry[0] for path, entry in describe(target).items()} == {
                path: entry[0] for path, entry in describe(first).items()
            }
        assert not other.exists()


@examples(150)
@given(st.binary(max_size=3000))
def test_reading_arbitrary_bytes_raises_only_invalid_parameter(data: bytes) -> None:
    with contextlib.suppress(InvalidParameter):
        for _ in TarReader(io.BytesIO(data)):
            pass


@examples(150)
@given(st.data())
def test_a_damaged_archive_harms_nothing(data: st.DataObject) -> None:
    sound = bytearray(
        members(
            TarEntry("d", "dir", 0o755),
            (TarEntry("d/f", mtime_ns=5, xattrs={"user.x": b"1"}), b"content"),
            TarEntry("n" * 150, "symlink", link="l" * 150),
        )
    )
    for _ in range(data.draw(st.integers(1, 6))):
        at = data.draw(st.integers(0, len(sound) - 1))
        sound[at] = data.draw(st.integers(0, 255))
    with tempfile.TemporaryDirectory() as scratch:
        before = sorted(os.listdir(scratch))
        with contextlib.suppress(InvalidParameter):
            apply(bytes(sound), Path(scratch, "root"))
        assert sorted(os.listdir(scratch)) == sorted([*before, "root"])


def test_times_are_kept_to_the_nanosecond(tmp_path: Path) -> None:
    apply(members((TarEntry("f", mtime_ns=1_234_567_890_987_654_321), b"x")), tmp_path / "r")
    assert (tmp_path / "r/f").stat().st_mtime_ns == 1_234_567_890_987_654_321


def test_holes_stay_holes_and_read_as_zeros(tmp_path: Path) -> None:
    source = tmp_path / "source"
    source.mkdir()
    with open(source / "big", "wb") as file:
        file.write(b"head")
        file.seek(20 << 20)
        file.write(b"tail")
    plain = io.BytesIO()
    import subprocess

    tar = subprocess.run(
        ["tar", "--sparse", "--format=pax", "-C", source, "-cf", "-", "big"],
        capture_output=True,
        check=True,
    )
    gnu = subprocess.run(
        ["tar", "--sparse", "--format=gnu", "-C", source, "-cf", "-", "big"],
        capture_output=True,
        check=True,
    )
    with opened(source) as fd:
        plain.write(archive(lambda writer: write_tree(fd, writer)))
    assert len(tar.stdout) < 1 << 20 < len(plain.getvalue())
    for number, data in enumerate((tar.stdout, gnu.stdout, plain.getvalue())):
        root = tmp_path / str(number)
        apply(data, root)
        assert (root / "big").read_bytes() == (source / "big").read_bytes()
    assert (tmp_path / "0/big").stat().st_blocks < 1000


def test_xattrs_are_applied_except_those_of_overlayfs(tmp_path: Path) -> None:
    entry = TarEntry("f", xattrs={"user.kept": b"yes", "user.overlay.opaque": b"y"})
    apply(members((entry, b"")), tmp_path / "r")
    assert os.listxattr(tmp_path / "r/f") == ["user.kept"]


def test_a_size_beyond_the_octal_field_uses_a_pax_header() -> None:
    from labkit.host.image.tar.writer import header_bytes

    header = header_bytes(TarEntry("f", size=9 << 30))
    info = tarfile.TarFile(fileobj=io.BytesIO(header + bytes(1024)), mode="r").next()
    assert info is not None
    assert info.size == 9 << 30


def test_a_damaged_zstd_stream_raises_only_invalid_parameter() -> None:
    zstandard = pytest.importorskip("zstandard")
    complete = zstandard.ZstdCompressor().compress(os.urandom(5000))
    for at in range(4, len(complete), 97):
        damaged = complete[:at] + bytes([complete[at] ^ 0xFF]) + complete[at + 1 :]
        source = decompressor(io.BytesIO(damaged), damaged[:4])
        with contextlib.suppress(InvalidParameter):
            while source.read(1 << 12):
                pass
