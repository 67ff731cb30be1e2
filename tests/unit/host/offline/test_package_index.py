"""The lab's index for pip and npm: what its sources have, what was kept, what is installed here."""

from __future__ import annotations

import base64
import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import zipfile
from importlib.util import find_spec
from pathlib import Path

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter, NotFound, SystemFailure
from labkit.host.image.store.commit import import_image
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.tar.entry import TarEntry
from labkit.host.offline.package_index.bundle import (
    NAME,
    export_package_cache,
    import_package_cache,
)
from labkit.host.offline.package_index.cache import PackageCache
from labkit.host.offline.package_index.node import NodeIndex
from labkit.host.offline.package_index.python import PythonIndex
from labkit.host.offline.package_index.sources import NpmSource, PipSources, npm_source, pip_sources
from labkit.host.offline.package_index.wheels import find_installed, pack_wheel
from tests.unit.host.image.trees import members

pytestmark = pytest.mark.long


@pytest.fixture
def nowhere(silent: str) -> PipSources:
    return PipSources((f"http://{silent}/simple",))


def test_without_pip_its_files_say_where_to_look(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("sys.executable", str(tmp_path / "missing"))
    settings = tmp_path / "pip.conf"
    settings.write_text(
        "[global]\nindex_url = https://mirror.example/simple/\ncert = /ca.pem\n"
        "[install]\nextra-index-url =\n    https://one.example\n    https://two.example\n"
    )
    env = {
        "HOME": str(tmp_path),
        "XDG_CONFIG_DIRS": str(tmp_path),
        "PIP_CONFIG_FILE": str(settings),
    }
    sources = pip_sources(env)
    assert sources.cert == "/ca.pem"
    assert sources.indexes == (
        "https://mirror.example/simple", "https://one.example", "https://two.example",
    )  # fmt: skip
    assert pip_sources({**env, "PIP_INDEX_URL": "http://own"}).indexes[0] == "http://own"
    assert pip_sources({**env, "PIP_NO_INDEX": "1"}).indexes == ()


def test_pip_is_asked_for_its_settings(tmp_path: Path) -> None:
    if find_spec("pip") is None:
        pytest.skip("needs pip")
    # pip ignores the user's file when PIP_CONFIG_FILE names another.
    (tmp_path / ".pip").mkdir()
    (tmp_path / ".pip/pip.conf").write_text("[install]\nno-index = yes\n")
    settings = tmp_path / "pip.conf"
    settings.write_text("[install]\nindex_url = https://mirror.example\nfind_links = /a\n  /b\n")
    sources = pip_sources({"HOME": str(tmp_path), "PIP_CONFIG_FILE": str(settings)})
    assert (sources.indexes[0], sources.links) == ("https://mirror.example", ("/a", "/b"))


@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_npm_is_asked_again_when_its_settings_change(tmp_path: Path) -> None:
    env = {"HOME": str(tmp_path), "PATH": os.environ["PATH"], "MIRROR": "npm.example"}
    (tmp_path / ".npmrc").write_text("registry=https://${MIRROR}/\n")
    assert npm_source(env).registry == "https://npm.example"
    (tmp_path / ".npmrc").write_text("registry=https://ann:sesame@npm.example/\n")
    assert npm_source(env).registry == "https://ann:sesame@npm.example"
    assert os.listdir(tmp_path) == [".npmrc"]


def test_without_npm_its_files_say_where_to_look(tmp_path: Path) -> None:
    (tmp_path / ".npmrc").write_text('fund=false\nregistry = "https://npm.example/"\n')
    env = {"HOME": str(tmp_path), "PATH": str(tmp_path)}
    assert npm_source(env).registry == "https://npm.example"
    env["npm_config_registry"] = "http://own/"
    assert npm_source(env).registry == "http://own"


def index_of(folder: Path, project: str, files: dict[str, bytes], digests: bool = True) -> str:
    """A PEP 503 index in a folder; its address."""
    page = folder / project
    page.mkdir(parents=True)
    lines = []
    for name, data in files.items():
        (page / name).write_bytes(data)
        digest = f"#sha256={hashlib.sha256(data).hexdigest()}" if digests else ""
        lines.append(f'<a href="{name}{digest}" data-requires-python="&gt;=3.8">{name}</a>')
    (page / "index.html").write_text("<!doctype html>" + "<br>".join(lines))
    return folder.as_uri()


def test_a_downloaded_file_is_cached_and_served_when_the_index_is_down(
    tmp_path: Path, nowhere: PipSources
) -> None:
    name = "toy_box-1.0-py3-none-any.whl"
    address = index_of(tmp_path / "index", "toy-box", {name: b"a wheel"})
    index = PythonIndex(PipSources((address,)), PackageCache("pypi", tmp_path))
    assert index.files("Toy.Box")[name].requires_python == ">=3.8"
    assert index.find("toy-box", name) is None
    download = index.fetch("toy-box", name)
    assert b"".join(download.pieces) == b"a wheel"
    later = PythonIndex(nowhere, PackageCache("pypi", tmp_path))
    assert list(later.files("toy-box")) == [name]
    cached = later.find("toy-box", name)
    assert cached is not None
    assert cached.read_bytes() == b"a wheel"


def test_a_file_with_a_wrong_hash_is_not_cached(tmp_path: Path) -> None:
    name = "toy-1.0.tar.gz"
    address = index_of(tmp_path / "index", "toy", {name: b"good"})
    index = PythonIndex(PipSources((address,)), PackageCache("pypi", tmp_path))
    index.files("toy")
    (tmp_path / "index/toy" / name).write_bytes(b"evil")
    with pytest.raises(SystemFailure, match="does not match the one in its index"):
        list(index.fetch("toy", name).pieces)
    assert index.find("toy", name) is None
    assert list((tmp_path / "pypi/toy").iterdir()) == []


def test_the_files_of_a_version_are_listed_with_hashes(tmp_path: Path) -> None:
    shelf = PackageCache("pypi", tmp_path)
    shelf.folder("thing").mkdir(parents=True)
    for name in ("thing-1.0-py3-none-any.whl", "thing-1.0.tar.gz", "thing-1.0.1.tar.gz"):
        (shelf.folder("thing") / name).write_bytes(b"x")
    index = PythonIndex(PipSources(()), shelf)
    assert {file.name: file.sha256 for file in index.release("thing", "1.0")} == dict.fromkeys(
        ("thing-1.0-py3-none-any.whl", "thing-1.0.tar.gz"), hashlib.sha256(b"x").hexdigest()
    )
    with pytest.raises(NotFound, match="has no version 3"):
        index.release("thing", "3")


def test_a_lock_files_address_finds_the_file_with_its_hash_and_no_other(
    tmp_path: Path, nowhere: PipSources
) -> None:
    name = "Toy_Box-1.0-py3-none-any.whl"
    digest = hashlib.blake2b(b"a wheel", digest_size=32).hexdigest()
    path = f"{digest[:2]}/{digest[2:4]}/{digest[4:]}/{name}"
    far = tmp_path / "far/packages" / path
    far.parent.mkdir(parents=True)
    far.write_bytes(b"a wheel")
    (tmp_path / "far/toy-box").mkdir()
    (tmp_path / "far/toy-box/index.html").write_text(f'<a href="../packages/{path}">{name}</a>')
    index = PythonIndex(PipSources(((tmp_path / "far").as_uri(),)), PackageCache("pypi", tmp_path))
    assert index.published("toy-box") == {name: path}
    assert index.find_published(name, digest) is None
    assert b"".join(index.fetch_published(name).pieces) == b"a wheel"
    later = PythonIndex(nowhere, PackageCache("pypi", tmp_path))
    assert later.published("toy-box") == {name: path}
    cached = later.find_published(name, digest)
    assert cached is not None
    assert cached.read_bytes() == b"a wheel"
    for instance in (index, later):
        with pytest.raises(NotFound, match="with the hash in this URL is not available"):
            instance.find_published(name, "0" * 64)


def test_an_unknown_project_is_unknown_with_and_without_a_network(
    tmp_path: Path, nowhere: PipSources
) -> None:
    (tmp_path / "index").mkdir()
    for sources in (PipSources(((tmp_path / "index").as_uri(),)), nowhere):
        with pytest.raises(NotFound, match="nosuch-project"):
            PythonIndex(sources, PackageCache("pypi", tmp_path)).files("nosuch_project")


@pytest.mark.parametrize("name", ["..", "a/b", "", ".x", "a b", "é"])
def test_invalid_package_names_are_refused(
    tmp_path: Path, name: str, silent: str, nowhere: PipSources
) -> None:
    with pytest.raises(InvalidParameter):
        PythonIndex(nowhere, PackageCache("pypi", tmp_path)).files(name)
    with pytest.raises(InvalidParameter):
        NodeIndex(NpmSource(f"http://{silent}"), PackageCache("npm", tmp_path)).find(name, "x.tgz")
    with pytest.raises(InvalidParameter):
        PackageCache("pypi", tmp_path).find("toy", f"../{name}")


def test_an_installed_distribution_can_be_installed_elsewhere_from_its_wheel(
    tmp_path: Path, nowhere: PipSources
) -> None:
    index = PythonIndex(nowhere, PackageCache("pypi", tmp_path))
    (name,) = index.files("pytest")
    wheel = index.find("pytest", name)
    assert wheel is not None
    with zipfile.ZipFile(wheel) as archive:
        assert archive.testzip() is None
        listed = archive.read(next(n for n in archive.namelist() if n.endswith("/RECORD"))).decode()
        assert {line.split(",")[0] for line in listed.splitlines()} == set(archive.namelist())
        archive.extractall(tmp_path / "site")
    script = "import pytest, importlib.metadata as m; print(pytest.__file__, m.version('pytest'))"
    result = subprocess.run(
        [sys.executable, "-c", script],
        env={"PYTHONPATH": str(tmp_path / "site")}, capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert result.stdout.split() == [str(tmp_path / "site/pytest/__init__.py"), pytest.__version__]
    installed = find_installed("pytest")
    assert installed is not None
    assert pack_wheel(installed, tmp_path / "again").read_bytes() == wheel.read_bytes()


def test_an_editable_install_is_not_packed() -> None:
    assert find_installed("labkit") is None


def tarball(path: Path, **described: object) -> None:
    data = json.dumps(described).encode()
    path.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(path, "w:gz") as archive:
        member = tarfile.TarInfo("package/package.json")
        member.size = len(data)
        archive.addfile(member, io.BytesIO(data))


def test_cached_npm_packages_are_served_in_the_registrys_format(
    tmp_path: Path, silent: str
) -> None:
    for version in ("1.9.0", "1.10.0", "2.0.0-rc.1"):
        folder = tmp_path / "npm/@toys%2Fbox"
        tarball(folder / f"box-{version}.tgz", name="@toys/box", version=version,
                dependencies={"a": "^1"})  # fmt: skip
    index = NodeIndex(NpmSource(f"http://{silent}"), PackageCache("npm", tmp_path))
    packument = json.loads(index.packument("@toys/box", "http://lab/npm"))
    assert packument["dist-tags"] == {"latest": "1.10.0"}
    assert set(packument["versions"]) == {"1.9.0", "1.10.0", "2.0.0-rc.1"}
    current_version = packument["versions"]["1.10.0"]
    assert current_version["dependencies"] == {"a": "^1"}
    assert current_version["dist"]["tarball"] == "http://lab/npm/@toys/box/-/box-1.10.0.tgz"
    cached = index.find("@toys/box", "box-1.10.0.tgz")
    assert cached is not None
    digest = hashlib.sha512(cached.read_bytes()).digest()
    assert current_version["dist"]["integrity"] == "sha512-" + base64.b64encode(digest).decode()
    assert current_version["dist"]["shasum"] == hashlib.sha1(cached.read_bytes()).hexdigest()
    with pytest.raises(NotFound):
        index.packument("@toys/none", "http://lab/npm")


def test_npm_tarballs_come_through_the_lab_and_are_kept(tmp_path: Path) -> None:
    far = tmp_path / "far/box-1.0.0.tgz"
    tarball(far, name="box", version="1.0.0")
    data = far.read_bytes()
    dist = {"tarball": far.as_uri(), "shasum": hashlib.sha1(data).hexdigest()}
    document = {"name": "box", "versions": {"1.0.0": {"name": "box", "dist": dist}}}
    (tmp_path / "far/box").write_text(json.dumps(document))
    index = NodeIndex(NpmSource((tmp_path / "far").as_uri()), PackageCache("npm", tmp_path))
    packument = json.loads(index.packument("box", "http://lab/npm"))
    assert packument["versions"]["1.0.0"]["dist"]["tarball"] == "http://lab/npm/box/-/box-1.0.0.tgz"
    download = index.fetch("box", "box-1.0.0.tgz")
    assert download.size == len(data)
    assert b"".join(download.pieces) == data
    assert index.find("box", "box-1.0.0.tgz") is not None


def test_kept_packages_travel_in_a_bundle_and_nothing_else_does(
    tmp_path: Path, store: ImageStore
) -> None:
    here, remote = tmp_path / "here", tmp_path / "there"
    tarball(here / "npm/@toys%2Fbox/box-1.0.0.tgz", name="@toys/box", version="1.0.0")
    for target in ("pypi/toy/toy-1.0.tar.gz", "apk/bash_5.tar.gz", "sets/x.json", "pypi/toy/.half"):
        (here / target).parent.mkdir(parents=True, exist_ok=True)
        (here / target).write_text(target)
    assert export_package_cache(store, here) == 3
    assert import_package_cache(store, remote) == 3
    paths = sorted(str(path.relative_to(remote)) for path in remote.rglob("*") if path.is_file())
    assert paths == [
        "apk/bash_5.tar.gz",
        "npm/@toys%2Fbox/box-1.0.0.tgz",
        "pypi/toy/toy-1.0.tar.gz",
    ]
    assert store.images() == []


def test_a_hostile_bundle_can_add_only_regular_package_files(
    tmp_path: Path, store: ImageStore
) -> None:
    hostile = members(
        (TarEntry("sets/redis.json"), b"{}"),
        (TarEntry("trees/bash_5/usr/bin/bash"), b"evil"),
        TarEntry("pypi/toy", "symlink", link="/etc"),
        TarEntry("pypi/box/link.whl", "symlink", link="/etc/shadow"),
        (TarEntry("pypi/good/good.whl"), b"a wheel"),
    )
    import_image(store, io.BytesIO(hostile), reference=parse(NAME))
    assert import_package_cache(store, tmp_path / "there") == 1
    assert [path.name for path in (tmp_path / "there").rglob("*") if path.is_file()] == ["good.whl"]


def test_an_empty_package_cache_exports_nothing(tmp_path: Path, store: ImageStore) -> None:
    assert export_package_cache(store, tmp_path / "empty") == 0
    assert store.images() == []


def test_markupsafe_is_packed_for_any_python_version(tmp_path):
    wheel = pack_wheel(find_installed("markupsafe"), tmp_path)
    assert wheel.name.endswith("-py3-none-any.whl")
    code = (
        f"import sys; sys.path.append({str(wheel)!r}); import markupsafe as m; print(m.escape('<'))"
    )
    assert subprocess.check_output([sys.executable, "-S", "-c", code]) == b"&lt;\n"


def test_the_published_wheel_replaces_one_that_was_built_offline(tmp_path):
    cache, name = PackageCache("pypi", tmp_path / "cache"), find_installed("blinker").filename
    assert PythonIndex(PipSources(()), cache).find("blinker", name)
    project = tmp_path / "simple/blinker"
    project.mkdir(parents=True)
    (project / name).write_bytes(b"published")
    digest = hashlib.sha256(b"published").hexdigest()
    (project / "index.html").write_text(f'<a href="{name}#sha256={digest}">{name}</a>')

    index = PythonIndex(PipSources((project.parent.as_uri(),)), cache)
    assert index.files("blinker")[name].sha256 == digest
    assert index.find("blinker", name) is None
    assert b"".join(index.fetch("blinker", name).pieces) == b"published"
    assert index.find("blinker", name).read_bytes() == b"published"
