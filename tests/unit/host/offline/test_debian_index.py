"""The repository for the apt of containers: what it lists, hands out, keeps and refuses."""

from __future__ import annotations

import gzip
import hashlib
import io
import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

import pytest

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unavailable
from labkit.host.offline.host_files.dpkg import record
from labkit.host.offline.package_index.deb_file import read_control
from labkit.host.offline.package_index.debian import DebianIndex
from labkit.host.offline.package_index.host_apt import HostApt, IndexFile
from labkit.host.offline.package_index.repack import pack_deb

ARCHIVE = "http://archive.test/debian"


def deb(name: str, version: str = "1.0", more: str = "") -> bytes:
    """A package file with a control file and nothing to install."""
    text = f"Package: {name}\nVersion: {version}\nArchitecture: all\n{more}Description: a toy\n"
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        member = tarfile.TarInfo("./control")
        member.size = len(text)
        archive.addfile(member, io.BytesIO(text.encode()))
    actual_archive = b"!<arch>\n"
    for part, data in (("debian-binary", b"2.0\n"), ("control.tar", packed.getvalue())):
        actual_archive += (
            f"{part:<16}{0:<12}{0:<6}{0:<6}{100644:<8}{len(data):<10}`\n".encode() + data
        )
        actual_archive += b"\n" * (len(data) % 2)
    return actual_archive


class Apt(HostApt):
    """The machine's apt, with an archive of two packages that can go away."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        self.answers = True
        self.files = {
            "pool/t/toy_1.0_all.deb": deb("toy"),
            "pool/b/ball_2_all.deb": deb("ball", "2"),
        }
        self.list = folder / "Packages"
        folder.mkdir(parents=True)
        self.list.write_text(
            "".join(
                f"Package: {Path(where).name.split('_')[0]}\n"
                f"Version: {Path(where).name.split('_')[1]}\nArchitecture: all\n"
                f"Tag: role::toy,\n works-with::child\nFilename: {where}\nSize: {len(data)}\n"
                f"MD5sum: 0\nSHA256: {hashlib.sha256(data).hexdigest()}\nDescription: a toy\n\n"
                for where, data in self.files.items()
            )
            + "Package: unsafe\nVersion: 1\nFilename: pool/unsafe_1_all.deb\nMD5sum: 0\n\n"
        )

    def update(self) -> None:
        if not self.answers:
            raise Unavailable("archive.test does not answer")

    def indexes(self) -> list[IndexFile]:
        return [IndexFile(ARCHIVE, self.list)]

    @contextmanager
    def read(self, index: IndexFile) -> Iterator[IO[bytes]]:
        with open(index.path, "rb") as file:
            yield file

    def download(self, address: str, target: Path, sha256: str) -> None:
        data = self.files.get(address.removeprefix(f"{ARCHIVE}/"))
        if not self.answers:
            raise Unavailable("archive.test does not answer")
        if data is None or hashlib.sha256(data).hexdigest() != sha256:
            raise NotFound(f"{address} is not there")
        target.write_bytes(data)


@pytest.fixture
def apt(tmp_path: Path) -> Apt:
    return Apt(tmp_path / "apt")


@pytest.fixture
def index(tmp_path: Path, apt: Apt, monkeypatch: pytest.MonkeyPatch) -> DebianIndex:
    monkeypatch.delenv("LABKIT_OFFLINE", raising=False)
    monkeypatch.setattr("labkit.host.offline.package_index.debian.has_route", lambda: True)
    monkeypatch.setattr("labkit.host.offline.package_index.debian._ALWAYS", ())
    return DebianIndex(tmp_path, apt, tmp_path / "none")


def listed(index: DebianIndex) -> dict[str, tuple[str, str, str]]:
    """Each package of the list that the Release file names: archive, hash, place."""
    release = index.release().decode()
    digest, size, path = release.splitlines()[-1].split()
    packed = index.package_list(digest).read_bytes()
    assert (len(packed), hashlib.sha256(packed).hexdigest()) == (int(size), digest)
    assert path.endswith("/Packages.gz")
    text = gzip.decompress(packed).decode()
    assert f" {hashlib.sha256(text.encode()).hexdigest()} {len(text)} " in release
    packages = {}
    for paragraph in text.split("\n\n")[:-1]:
        control = dict(line.split(": ", 1) for line in paragraph.splitlines() if line[0] != " ")
        pool, archive, sha256, where = control["Filename"].split("/", 3)
        assert (pool, sha256) == ("pool", control["SHA256"])
        assert not {"Tag", "MD5sum"} & set(control)
        packages[control["Package"]] = (archive, sha256, where)
    return packages


def test_the_index_lists_only_packages_that_have_a_hash(
    index: DebianIndex,
) -> None:
    assert list(listed(index)) == ["toy", "ball"]


def test_a_package_is_kept_when_it_was_installed_once(index: DebianIndex, apt: Apt, tmp_path: Path
) -> None:  # fmt: skip
    entry = listed(index)["toy"]
    assert index.package(*entry).read_bytes() == deb("toy")
    apt.answers = False
    later = DebianIndex(tmp_path, apt, tmp_path / "none")
    assert list(listed(later)) == ["toy"]
    assert later.package(*listed(later)["toy"]).read_bytes() == deb("toy")
    # A container that still has the list from before finds it too, and only it.
    assert later.package(*entry).read_bytes() == deb("toy")
    with pytest.raises(LabkitError, match="does not answer"):
        later.package(*listed(index)["ball"])


def test_packages_in_the_machines_apt_cache_need_no_network(
    index: DebianIndex, apt: Apt, tmp_path: Path
) -> None:
    cache = tmp_path / "cache"
    cache.mkdir()
    (cache / "ball_2_all.deb").write_bytes(deb("ball", "2"))
    apt.answers = False
    offline = DebianIndex(tmp_path, apt, cache)
    assert list(listed(offline)) == ["ball"]
    assert offline.package(*listed(offline)["ball"]).read_bytes() == deb("ball", "2")


DIGEST = "0" * 64


@pytest.mark.parametrize(
    ("archive", "sha256", "where"),
    [
        ("kept", DIGEST, "../../../etc/shadow"),
        ("kept", DIGEST, "pool/../../toy_1_all.deb"),
        ("kept", DIGEST, "/etc/toy_1_all.deb"),
        ("kept", DIGEST, "pool//toy_1_all.deb"),
        ("kept", DIGEST, "pool/./toy_1_all.deb"),
        ("kept", DIGEST, "toy_1_all.deb?x=.deb"),
        ("kept", DIGEST, "toy 1.deb"),
        ("kept", DIGEST, "toy_1_all.deb\n"),
        ("kept", DIGEST, ".._1_all.deb"),
        ("kept", DIGEST, f"{'a' * 200}_1_all.deb"),
        ("kept", DIGEST, f"{'a/' * 5000}toy_1_all.deb"),
        ("kept", DIGEST, "töy_1_all.deb"),
        ("kept", "../toy", "toy_1_all.deb"),
        ("kept", "0" * 65, "toy_1_all.deb"),
    ],
)
def test_invalid_package_paths_are_refused_and_create_nothing(
    index: DebianIndex, tmp_path: Path, archive: str, sha256: str, where: str
) -> None:
    with pytest.raises(InvalidParameter, match="is not a valid package path"):
        index.package(archive, sha256, where)
    assert not (tmp_path / "deb").exists()


def test_unknown_archives_lists_and_files_are_not_found(index: DebianIndex, tmp_path: Path) -> None:
    for archive in ("nosuch", "..", "x" * 5000):
        with pytest.raises(NotFound):
            index.package(archive, DIGEST, "pool/toy_1_all.deb")
    with pytest.raises(NotFound):
        index.package(listed(index)["toy"][0], DIGEST, "pool/toy_1_all.deb")
    for digest in ("", "..", "../../deb/toy", DIGEST, "x" * 5000):
        with pytest.raises(NotFound):
            index.package_list(digest)
    assert list((tmp_path / "deb").glob("*")) == []


def test_a_kept_file_that_is_no_package_is_not_listed(
    index: DebianIndex, apt: Apt, tmp_path: Path
) -> None:
    apt.answers = False
    broken = (b"", b"!<arch>\n", deb("toy")[:100], b"!<arch>\n" + b"x" * 60, deb("toy", "../1"))
    for number, data in enumerate(broken):
        folder = tmp_path / "deb/toy"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{number:064}").write_bytes(data)
    assert listed(index) == {}


def test_a_package_cannot_override_its_index_filename_or_hash(
    index: DebianIndex, apt: Apt, tmp_path: Path
) -> None:
    apt.answers = False
    (tmp_path / "deb/toy").mkdir(parents=True)
    paragraph = f"filename: /etc/passwd\nSHA256: {DIGEST}\nSize: 1\n"
    (tmp_path / "deb/toy" / ("a" * 64)).write_bytes(deb("toy", more=paragraph))
    assert listed(index) == {"toy": ("kept", "a" * 64, "toy_1.0_all.deb")}


def test_an_installed_package_is_packed_so_that_dpkg_reads_it(tmp_path: Path) -> None:
    package = record("dash") or record("bash")
    if package is None or shutil.which("dpkg-deb") is None:
        pytest.skip("this machine has no dpkg")
    target = tmp_path / "one.deb"
    pack_deb(package, target)
    assert f"Package: {package.name}\n" in read_control(target)
    subprocess.run(["dpkg-deb", "--extract", target, tmp_path / "there"], check=True)
    assert os.access(tmp_path / "there/bin" / package.name, os.X_OK) or os.access(
        tmp_path / "there/usr/bin" / package.name, os.X_OK
    )
    process = subprocess.run(["dpkg-deb", "--field", target, "Version"], check=True,
                           capture_output=True, text=True)  # fmt: skip
    assert process.stdout.strip() == package.source.version
