"""Stand-ins: honest, reproducible, quick to say what they are, and pulled in Docker's words."""

from __future__ import annotations

import io
import re
import stat
import tarfile
from pathlib import Path
from typing import Any

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.base.errors import LabkitError, NotFound, Unavailable, Unsupported
from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.store.image_store import ImageStore
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.host_files import apt_packages, elf
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.pull import pull
from labkit.host.offline.standins import debian
from labkit.host.offline.standins.busybox import applets, find_busybox
from labkit.host.offline.standins.debian import build_debian
from labkit.host.offline.standins.hello import GREETING
from tests.unit.host.image.trees import archive

pytestmark = pytest.mark.long

OFFLINE = PullOptions(offline=True)
needs_busybox = pytest.mark.skipif(find_busybox() is None, reason="busybox is not installed")


async def lines_of(store: ImageStore, name: str, options: PullOptions = OFFLINE) -> list[Any]:
    return [line async for line in pull(store, name, options=options)]


@pytest.fixture(autouse=True)
def only_long_tests_download(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Hide apt from the tests without a tier of their own, which use only installed packages."""
    if not any(marker.name in ("long", "slow") for marker in request.node.own_markers):
        monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))


LARGE = ("httpd", "mariadb", "mysql", "node", "php", "postgres", "python", "wordpress")


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=[pytest.mark.slow] if name in LARGE else [])
        for name in Catalog().names()
    ],
)
def test_a_stand_in_is_identified_by_its_labels_and_history(store: ImageStore, name: str) -> None:
    catalog = Catalog()
    entry = catalog.resolve(parse(name))
    assert entry is not None
    try:
        built = catalog.build(entry, store)
    except Unsupported as error:
        if not error.hint:  # nothing to install, so the recipe is wrong
            raise
        pytest.skip(error.message)
    image = store.get(built.image_id)
    assert image.labels[STAND_IN_LABEL] == "true"
    assert image.labels["org.labkit.stand-in.of"] == f"docker.io/library/{name}"
    assert image.labels["org.labkit.stand-in.from"]
    assert image.origin == "stand-in"
    steps = store.history(built.image_id)
    assert len(built.layers) == len(image.diff_ids)
    assert steps[-1]["Comment"].startswith("stand-in: ")
    assert steps[-1]["CreatedBy"].startswith("/bin/sh -c #(nop) ADD file:")
    # An image above another may keep its command, and add a layer after it.
    commands = [step for step in steps if "#(nop)  CMD [" in step["CreatedBy"]]
    assert commands[0]["Size"] == 0


@pytest.mark.parametrize("name", ["busybox", "hello-world", "registry"])
def test_building_twice_gives_the_same_digests(tmp_path: Path, name: str) -> None:
    built = []
    for folder in ("one", "two"):
        store = ImageStore(tmp_path / folder)
        catalog = Catalog()
        entry = catalog.resolve(parse(name))
        assert entry is not None
        try:
            built.append(catalog.build(entry, store))
        except Unsupported as error:
            pytest.skip(error.message)
        finally:
            store.close()
    assert built[0] == built[1]


async def test_pulling_a_stand_in_prints_dockers_progress_lines(store: ImageStore) -> None:
    lines = await lines_of(store, "alpine:3.7")
    assert lines[0] == {"status": "Pulling from library/alpine", "id": "3.7"}
    statuses = [line["status"] for line in lines]
    for word in ("Pulling fs layer", "Download complete", "Pull complete"):
        assert word in statuses
    assert any(status.startswith("Stand-in: LABKIT_OFFLINE is set") for status in statuses)
    assert re.fullmatch(r"Digest: sha256:[0-9a-f]{64}", statuses[-2])
    assert statuses[-1] == "Status: Downloaded newer image for alpine:3.7"
    assert store.get("alpine:3.7").repo_digests == (f"alpine@{statuses[-2][8:]}",)
    repeated = [line["status"] for line in await lines_of(store, "alpine:3.7")]
    assert repeated[-1] == "Status: Image is up to date for alpine:3.7"
    assert "Pull complete" not in repeated


async def test_a_pinned_stand_in_is_found_by_its_own_digest_only(store: ImageStore) -> None:
    digest = (await lines_of(store, "busybox"))[-2]["status"][8:]
    lines = await lines_of(store, f"busybox@{digest}")
    assert lines[-1]["status"] == f"Status: Image is up to date for busybox@{digest}"
    with pytest.raises(NotFound, match="manifest unknown"):
        await lines_of(store, "busybox:latest@sha256:" + "0" * 64)
    with pytest.raises(Unavailable, match="LABKIT_OFFLINE is set"):
        await lines_of(store, "busybox@sha256:" + "0" * 64)


async def test_without_a_network_a_missing_image_is_not_called_denied(store: ImageStore) -> None:
    with pytest.raises(NotFound) as caught:
        await lines_of(store, "apline")
    assert str(caught.value).startswith(
        "cannot pull apline: LABKIT_OFFLINE is set, and no such image can be built here; without a "
        "network there are alpine, "
    )


async def test_an_image_without_a_stand_in_is_refused_by_name(store: ImageStore) -> None:
    for name in ("mongo:3.7", "centos:7"):
        with pytest.raises(Unsupported) as caught:
            await lines_of(store, name)
        assert caught.value.message.startswith(f"no stand-in for {name.partition(':')[0]} can be")
        assert "load-bundle" in (caught.value.hint or "")


async def test_without_package_or_network_the_next_step_is_named(
    store: ImageStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(apt_packages, "installed_version", lambda _name: None)
    with pytest.raises(Unsupported) as caught:
        await lines_of(store, "redis")
    assert caught.value.message == (
        "cannot build the redis stand-in: redis-server redis-tools is not installed here and "
        "cannot be downloaded: this machine has no apt"
    )
    assert "apt-get install redis-server redis-tools" in (caught.value.hint or "")


async def test_another_host_finds_a_pinned_stand_in_by_building_it(
    store: ImageStore, tmp_path: Path
) -> None:
    digest = (await lines_of(store, "hello-world"))[-2]["status"][8:]
    other = ImageStore(tmp_path / "other")
    try:
        lines = await lines_of(other, f"hello-world:latest@{digest}")
        assert lines[-1]["status"].startswith("Status: Downloaded newer image")
        assert other.get(f"hello-world@{digest}").id == store.get("hello-world").id
    finally:
        other.close()


@pytest.mark.slow
async def test_images_on_one_base_share_its_layer(store: ImageStore) -> None:
    await lines_of(store, "debian")
    try:
        await lines_of(store, "python")
    except Unsupported as error:
        pytest.skip(error.message)
    assert store.get("python").diff_ids[0] == store.get("debian").diff_ids[0]


async def test_a_stand_in_for_another_machine_is_refused(store: ImageStore) -> None:
    with pytest.raises(NotFound, match="no matching manifest for linux/vax"):
        await lines_of(store, "alpine", PullOptions(platform="linux/vax", offline=True))
    for word in ("nonsense//", "a/b/c/d"):
        with pytest.raises(LabkitError, match="invalid platform format"):
            await lines_of(store, "alpine", PullOptions(platform=word, offline=True))


@needs_busybox
def test_applets_are_read_from_the_binary_and_are_one_file(store: ImageStore) -> None:
    path = find_busybox()
    assert path is not None
    names = applets(path.read_bytes())
    assert {"sh", "ls", "ps", "ping", "wget", "top"} <= set(names)
    catalog = Catalog()
    entry = catalog.resolve(parse("busybox"))
    assert entry is not None
    image = store.get(catalog.build(entry, store).image_id)
    root = store.layer_paths(image)[0]
    assert (root / "bin/sh").stat().st_ino == (root / "bin/ls").stat().st_ino
    assert stat.S_IMODE((root / "tmp").stat().st_mode) == 0o1777
    assert "root:x:0:0:" in (root / "etc/passwd").read_text()


def test_a_file_without_a_table_of_applets_is_not_busybox() -> None:
    with pytest.raises(ValueError, match="no table"):
        applets(b"\0[\0[[\0nothing" * 100)


def test_libraries_are_found_by_reading_headers(tmp_path: Path) -> None:
    shell = Path("/bin/sh").resolve()
    program = elf.read_program(shell)
    if program is None or not program.needed:
        pytest.skip("/bin/sh is no dynamic ELF program here")
    libraries, missing = elf.library_closure([shell])
    assert not missing
    assert any("libc" in path.name for path in libraries)
    assert Path(program.interpreter) in libraries
    for junk in (b"", b"\x7fELF", b"\x7fELF\x02\x01" + b"\xff" * 200, b"#!/bin/sh\n"):
        (tmp_path / "junk").write_bytes(junk)
        assert elf.read_program(tmp_path / "junk") is None


def test_the_greeting_in_hello_c_matches_the_python_one() -> None:
    source = (Path(__file__).parents[4] / "native/hello.c").read_text()
    body = source[source.index("greeting[] =") : source.index(";\n\nint main")]
    text = "".join(re.findall(r'"((?:[^"\\]|\\.)*)"', body))
    assert text.encode().decode("unicode_escape") == GREETING


def test_a_program_upgraded_since_it_was_chosen_is_packed_whole(tmp_path: Path) -> None:
    program = tmp_path / "program"
    for size, later in ((3, 900), (900, 3)):
        program.write_bytes(b"a" * size)
        root = RootBuilder()
        root.copy(program, "usr/bin/program")
        (tmp_path / "new").write_bytes(b"b" * later)
        (tmp_path / "new").replace(program)
        packed = archive(root.write)
        with tarfile.open(fileobj=io.BytesIO(packed)) as tar:
            file = tar.extractfile("usr/bin/program")
            assert file is not None
            assert file.read() == b"b" * later


@pytest.mark.skipif(not Path("/usr/share/zoneinfo").is_dir(), reason="tzdata is not installed")
def test_the_base_has_what_the_official_one_has() -> None:
    """Django asks for UTC's rules, Apache for a place of locks, pip for an index."""
    root = build_debian().root
    assert "usr/share/zoneinfo/UTC" in root
    assert "usr/share/zoneinfo/Europe/Berlin" in root
    assert "run/lock" in root
    assert "var/lock" in root
    assert "etc/xdg/pip/pip.conf" in root


def test_a_machine_without_a_time_zone_of_its_own_can_pack_the_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A pod has tzdata's files, whose `localtime` leads to a setting that nobody made."""
    (tmp_path / "UTC").write_bytes(b"rules")
    (tmp_path / "Zulu").symlink_to("UTC")
    (tmp_path / "localtime").symlink_to(tmp_path.parent / "nowhere")
    monkeypatch.setattr(debian, "_ZONES", tmp_path)
    root = RootBuilder()
    debian._add_time_zones(root)
    assert root.read(f"{tmp_path}/Zulu") == b"rules"
    assert f"{tmp_path}/localtime".strip("/") in root


@needs_busybox
def test_a_second_image_of_a_base_packs_only_what_differs(
    store: ImageStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    catalog = Catalog()

    def build(name: str) -> tuple[str, ...]:
        entry = catalog.resolve(parse(name))
        assert entry is not None
        return tuple(layer.digest for layer in catalog.build(entry, store).layers)

    first = build("busybox")
    with monkeypatch.context() as still:
        still.setattr(RootBuilder, "write", None)
        assert build("busybox") == first
    # A layer that was pruned is packed anew.
    store.blobs.path(first[0]).unlink()
    assert build("busybox") == first
    assert store.blobs.find(first[0]) is not None


@needs_busybox
def test_a_machine_that_is_upgraded_meanwhile_gives_a_whole_image(
    store: ImageStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    original_write, tries = RootBuilder.write, []

    def write(root: RootBuilder, writer: Any) -> None:
        tries.append(root)
        if len(tries) == 1:
            raise FileNotFoundError("libc.so.6.1")
        original_write(root, writer)

    monkeypatch.setattr(RootBuilder, "write", write)
    monkeypatch.setattr("labkit.host.offline.catalog._RETRY_DELAY_S", 0.0)
    entry = Catalog().resolve(parse("busybox"))
    assert entry is not None
    assert Catalog().build(entry, store).layers
    assert len(tries) == 2
