"""Debian packages are unpacked without root, from a repository in a directory."""

import hashlib
import shutil
import subprocess

import pytest

from labkit.base.errors import SystemFailure
from labkit.base.packages.unpacked_packages import LAUNCHERS, is_unpacked, unpack_packages

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="apt is not installed")


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    """Offer `alias`, an absolute link to the program of `tool`, as modprobe is to kmod."""
    for directory in ("tool/bin", "alias/sbin", "apt.conf.d", "preferences.d"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "tool/bin/tool").write_text('#!/bin/sh\necho "${0##*/} $1 $LD_LIBRARY_PATH"\n')
    (tmp_path / "tool/bin/tool").chmod(0o755)
    (tmp_path / "alias/sbin/alias").symlink_to("/bin/tool")
    index = ""
    for name, fields in (("tool", ""), ("alias", "Depends: tool\n")):
        control = f"Package: {name}\nVersion: 1\nArchitecture: all\n{fields}"
        (tmp_path / name / "DEBIAN").mkdir()
        (tmp_path / name / "DEBIAN").chmod(0o755)
        (tmp_path / name / "DEBIAN/control").write_text(control)
        subprocess.run(["dpkg-deb", "-Znone", "-b", name], cwd=tmp_path, check=True)
        data = (tmp_path / f"{name}.deb").read_bytes()
        digest = hashlib.sha256(data).hexdigest()
        index += f"{control}Filename: {name}.deb\nSize: {len(data)}\nSHA256: {digest}\n\n"
    (tmp_path / "Packages").write_text(index)
    (tmp_path / "sources.list").write_text(f"deb [trusted=yes] copy:{tmp_path} ./\n")
    (tmp_path / "config").write_text(f'Dir::Etc "{tmp_path}"; Dir::State::status "/dev/null";\n')
    monkeypatch.setenv("APT_CONFIG", str(tmp_path / "config"))


def test_an_unpacked_program_runs_with_its_dependencies(tmp_path):
    root = tmp_path / "my packages"
    unpack_packages(["alias"], root)
    output = subprocess.check_output([root / LAUNCHERS / "alias", "a b"], text=True)
    assert output.startswith(f"alias a b {root}/usr/lib/")
    assert is_unpacked("alias", root)
    assert not list(root.rglob("*.deb"))


def test_an_unknown_package_is_named_and_does_not_block_the_others(tmp_path):
    with pytest.raises(SystemFailure, match="absent"):
        unpack_packages(["absent", "alias"], tmp_path / "root")
    assert not is_unpacked("absent", tmp_path / "root")
    assert (tmp_path / "root" / LAUNCHERS / "tool").exists()
