"""The node stand-in, when it is built from Debian's packages."""

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.node import _add_builtins


def test_the_scripts_that_libnode_loads_come_from_its_dependencies(tmp_path):
    directory = tmp_path / "usr/share/nodejs/acorn-walk"
    directory.mkdir(parents=True)
    (directory / "walk.bundle.js").write_text("needed")
    (directory / "other.js").write_text("not needed")
    root = RootBuilder()
    root.data("usr/lib/libnode.so.108", b"\x7fELF\0/usr/share/nodejs/acorn-walk/walk.bundle.js\0")
    _add_builtins(root, [DebianPackage("node-acorn", "8", tmp_path, is_wanted=False)])
    assert root.read("usr/share/nodejs/acorn-walk/walk.bundle.js") == b"needed"
    assert "usr/share/nodejs/acorn-walk/other.js" not in root
