"""Packages of Debian's, laid out as the images of Docker Hub are."""

from __future__ import annotations

import subprocess
import zipfile
from pathlib import Path

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import Unsupported
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.host_files import programs
from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.downloaded_records import add_fetched, dependency_names
from labkit.host.offline.host_files.dpkg import base_records, record, required
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins import buildpack, busybox
from labkit.host.offline.standins.accounts import ALPINE, add_accounts
from labkit.host.offline.standins.busybox import add_busybox
from labkit.host.offline.standins.debian import build_debian
from labkit.host.offline.standins.python import _lay_out
from labkit.host.offline.standins.recipe import Recipe, add_packages


def package(folder: Path, name: str, **texts: str) -> DebianPackage:
    for target, text in texts.items():
        path = folder / name / target.replace("__", "/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return DebianPackage(name, "1.0", folder / name)


def test_debian_paths_are_moved_to_the_official_layout(tmp_path: Path) -> None:
    brought = package(tmp_path, "thing", usr__bin__thing="#!/bin/sh\n", usr__lib__thing__part="x")
    recipe = Recipe(
        "thing", ("thing",), "", {}, (), main="/usr/local/bin/thing",
        moved={"/usr/bin/thing": "/usr/local/bin/thing", "/usr/lib/thing/": "/opt/thing/"},
    )  # fmt: skip
    root = RootBuilder()
    add_packages(recipe, root, [brought], set())
    assert {"usr/local/bin/thing", "opt/thing/part"} <= root.paths()
    assert "usr/bin/thing" not in root


@pytest.mark.parametrize("prefix", ["", "usr/"], ids=["debian-12", "debian-13"])
@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("bash", "bin/bash"),
        ("libc6", "lib64/ld-linux-x86-64.so.2"),
        ("libc6", "lib/x86_64-linux-gnu/libmvec.so.1"),
    ],
)
def test_alpine_gets_interpreters_and_libc_outside_usr(tmp_path, prefix, name, path) -> None:
    root = RootBuilder()
    recipe = Recipe(name, (name,), "", {}, (), base="alpine")
    add_packages(recipe, root, [package(tmp_path, name, **{prefix + path: ""})], set())
    assert path in root


def test_a_tag_names_the_variant() -> None:
    catalog = Catalog()
    variants = {}
    for name in ("node:20-alpine", "node:20-slim", "node", "mariadb:11-alpine", "alpine"):
        entry = catalog.resolve(parse(name).with_default_tag())
        assert entry is not None
        variants[name] = entry.variant
    assert variants.pop("node:20-alpine") == "24.99+alpine"
    assert "alpine" not in variants.values()


def test_accounts_have_the_numbers_of_the_official_images() -> None:
    root = RootBuilder()
    add_accounts(root, ALPINE, (("www-data", 82, "/home/www-data", ""),))
    accounts, groups = (root.read(f"etc/{name}").decode() for name in ("passwd", "group"))
    assert "operator:x:11:0:" in accounts
    assert "www-data:x:82:82:www-data:/home/www-data:/bin/sh\n" in accounts
    assert groups.count("www-data:x:82:") == 1


def test_busybox_wget_can_be_replaced_by_a_timeout_wrapper(tmp_path: Path) -> None:
    program = tmp_path / "busybox"
    names = (
        "[ [[ awk busybox cat cp cut date dd df du echo env find id kill ls mv nc ps rm sed sh wget"
    )
    table = b"".join(name.encode() + b"\0" for name in names.split())
    program.write_bytes(b"usage of\0wget\0" + table + b"\n")
    root = RootBuilder()
    assert add_busybox(root, program, names.split()) == "bin/sh"
    assert root.read("bin/busybox") == program.read_bytes()  # whole, for those who copy it
    head, _, rest = root.read("bin/sh").partition(b"[\0")
    renamed = rest.split(b"\0")[:-1]
    assert head == b"usage of\0wget\0"
    assert (len(renamed), renamed) == (len(names.split()) - 1, sorted(renamed))
    assert not {b"busybox", b"nc", b"wget"} & set(renamed)
    assert b"timeout" in root.read("bin/wget")


def test_pythons_packages_are_in_site_packages(tmp_path: Path) -> None:
    wheels = package(tmp_path, "python3-pip-whl")
    folder = wheels.root / "usr/share/python-wheels"
    folder.mkdir(parents=True)
    with zipfile.ZipFile(folder / "pip-1-py3-none-any.whl", "x") as wheel:
        wheel.writestr("pip/__init__.py", "")
    root = RootBuilder()
    root.text("usr/local/lib/python3.11/sysconfig.py", "prefix_scheme = 'posix_local'\n")
    _lay_out(root, [wheels], "3.11")
    here = "usr/local/lib/python3.11"
    assert f"{here}/site-packages/pip/__init__.py" in root
    assert root.read(f"{here}/sysconfig.py") == b"prefix_scheme = 'posix_prefix'\n"


@pytest.mark.skipif(record("apt") is None, reason="this machine's packages are not dpkg's")
def test_the_debian_base_has_all_required_packages_and_standard_paths() -> None:
    names = {record.name for record in base_records()}
    assert set(required()) - names <= {
        "e2fsprogs",
        "sensible-utils",
    }  # Debian 13's image lacks them
    assert "adduser" not in names
    others = ("init-system-helpers", "libpam-runtime")  # a few machines lack one
    assert {name for name in others if record(name) is not None} <= names
    root = build_debian().root
    paths = "etc/localtime etc/opt media run/lock usr/share/man/man1 var/mail var/opt var/log/wtmp"
    assert [path for path in paths.split() if path not in root] == []


@pytest.mark.parametrize(
    ("status", "is_usable"),
    [
        ("hold ok installed", True),
        ("install ok unpacked", True),
        ("install ok triggers-pending", True),
        ("install ok half-installed", False),
        ("deinstall ok config-files", False),
    ],
)
def test_a_package_is_usable_while_its_files_are_on_disk(status, is_usable) -> None:
    assert programs.has_its_files(f"Package: tool\nStatus: {status}\nVersion: 1") == is_usable


def test_dpkg_diversions_are_resolved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    status = tmp_path / "status"
    status.write_text("")
    (tmp_path / "diversions").write_text("/usr/bin/tool\n/usr/bin/tool.real\nwrapper\n")
    monkeypatch.setattr(programs, "_STATUS", status)
    assert programs.diverted("/usr/bin/tool", "tools") == ("/usr/bin/tool.real", "wrapper")
    assert programs.diverted("/usr/bin/tool", "wrapper") == ("/usr/bin/tool", "")
    assert programs.diverted("/usr/bin/other", "tools") == ("/usr/bin/other", "")


def test_dpkg_knows_the_packages_that_apt_brought(tmp_path: Path) -> None:
    tree = tmp_path / "trees" / "tool_1.0"
    control = tmp_path / "control" / "tool_1.0"
    for folder in (tree / "usr/bin", tree / "etc", control):
        folder.mkdir(parents=True)
    (tree / "usr/bin/tool").write_text("#!/bin/sh\n")
    (tree / "etc/tool.conf").write_text("")
    (control / "control").write_text("Package: tool\nVersion: 1.0\nDepends: libc6 (>= 2), a | b\n")
    (control / "conffiles").write_text("/etc/tool.conf\n")
    root = RootBuilder()
    root.text("var/lib/dpkg/status", "Package: base\n\n")
    package = DebianPackage("tool", "1.0", tree)
    assert dependency_names([package]) == ["a", "b", "libc6"]
    add_fetched(root, [package])
    status = root.read("var/lib/dpkg/status").decode()
    assert "Package: tool\nStatus: install ok installed\nVersion: 1.0\n" in status
    assert "Conffiles:\n /etc/tool.conf d41d8cd98f00b204e9800998ecf8427e\n" in status
    assert "/usr/bin/tool\n" in root.read("var/lib/dpkg/info/tool.list").decode()


def test_a_full_image_lists_the_build_tools_that_are_unavailable(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(image: str, names: tuple[str, ...]) -> list[DebianPackage]:
        raise Unsupported(f"cannot build the {image} stand-in: this machine has no apt")

    monkeypatch.setattr(buildpack, "installed_version", lambda _name: None)
    monkeypatch.setattr(buildpack, "obtain_packages", refuse)
    definition = buildpack.build_buildpack()
    assert definition.description.endswith(
        "without gcc g++ make git wget curl (this machine has no apt)"
    )


@pytest.mark.parametrize(
    ("tag", "variant"),
    [("3.2", "3.10"), ("3.10.9", "3.10"), ("3.11", ""), ("3.20", ""), ("latest", ""), ("3", "")],
)
def test_old_alpines_have_the_accounts_of_their_time(tag: str, variant: str) -> None:
    entry = Catalog().resolve(parse(f"alpine:{tag}"))
    assert entry is not None
    assert entry.variant == variant


@pytest.mark.parametrize(
    ("tag", "variant"),
    [
        ("9.4", "17.99"),
        ("17", "17.99"),
        ("16-alpine", "17.99+alpine"),
        ("18", ""),
        ("latest", ""),
        ("18.1-alpine3.22", "alpine"),
    ],
)
def test_postgres_has_another_layout_up_to_version_17(tag: str, variant: str) -> None:
    assert Catalog().resolve(parse(f"postgres:{tag}")).variant == variant


def test_without_busybox_a_plain_ps_still_lists_command_lines(monkeypatch) -> None:
    monkeypatch.setattr(busybox, "find_busybox", lambda: None)
    script = busybox.build_busybox().root.read("usr/local/bin/ps").decode()
    with subprocess.Popen(["cat", "-u", "-"], stdin=subprocess.PIPE) as process:
        listing = subprocess.check_output(["sh", "-c", script], text=True, env={})
    commands = {line.split()[0]: line.split()[3:] for line in listing.splitlines()}
    assert commands[str(process.pid)] == ["cat", "-u", "-"]
