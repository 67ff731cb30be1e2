"""The table of the course's images, and images that were carried here in a bundle."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError
from labkit.commands.lab.images import catalog_page
from labkit.host.image.registry.options import certificate_dirs
from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.store.image_store import ImageStore
from labkit.host.offline import bundles
from labkit.host.offline.course import course_images, default_bundle_images
from labkit.host.offline.host_files.apt_packages import catalog_directory
from labkit.host.offline.pull import pull

ROOT = Path(__file__).parents[4]
OFFLINE = PullOptions(offline=True)


@pytest.fixture(autouse=True)
def own_home(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))


async def lines_of(store: ImageStore, name: str) -> list[Any]:
    return [line async for line in pull(store, name, options=OFFLINE)]


def test_the_page_in_docs_is_what_the_command_prints() -> None:
    table = {"images": [asdict(image) for image in course_images()]}
    page = (ROOT / "docs/images.md").read_text(encoding="utf-8")
    assert page == catalog_page(table), "write it again: labkit images catalog --markdown"


def test_every_course_image_has_a_kind_and_a_description() -> None:
    for image in course_images():
        assert image.kind in ("stand-in", "built", "refused")
        assert image.what
    names = {image.name.partition(":")[0] for image in course_images()}
    assert {"java", "maven", "microsoft/dotnet", "nextcloud"} <= names
    assert "nginx:1.25" in default_bundle_images()
    assert "mongo:3.7" not in default_bundle_images()


async def test_an_image_of_a_bundle_comes_back_after_it_was_removed(
    store: ImageStore, tmp_path: Path
) -> None:
    await lines_of(store, "hello-world")
    image = store.get("hello-world")
    # As on another machine: a name that no catalog can build.
    store.tag("hello-world", "mongo:3.7")
    digest = bundles.cache_image(store, "mongo:3.7")
    leftover = catalog_directory() / "images/.writing-0123456789ab"
    leftover.write_text('{"name": "interrupted"}')
    assert bundles.cached_image_names() == ["mongo:3.7"]
    for name in ("mongo:3.7", "hello-world"):
        store.remove(name, force=True, prune=True, in_use=lambda _id: [])
    assert store.images() == []
    statuses = [line["status"] for line in await lines_of(store, "mongo:3.7")]
    assert statuses[-1] == "Status: Downloaded newer image for mongo:3.7"
    assert any(
        status.startswith("Bundle: LABKIT_OFFLINE is set; this image comes") for status in statuses
    )
    repeated = store.get("mongo:3.7")
    assert (repeated.id, repeated.repo_digests) == (image.id, (f"mongo@{digest}",))
    assert store.verify("mongo:3.7") == []
    assert (await lines_of(store, "mongo:3.7"))[-1]["status"].startswith("Status: Image is up")


async def test_a_damaged_bundle_is_never_unpacked(store: ImageStore, tmp_path: Path) -> None:
    await lines_of(store, "hello-world")
    store.tag("hello-world", "mongo:3.7")
    bundles.cache_image(store, "mongo:3.7")
    entry = bundles.find(parse("mongo:3.7"))
    assert entry is not None
    for name in ("mongo:3.7", "hello-world"):
        store.remove(name, force=True, prune=True, in_use=lambda _id: [])
    blob = tmp_path / "home/catalog/blobs" / entry["layers"][0]["digest"][7:]
    data = blob.read_bytes()
    blob.unlink()
    assert bundles.find(parse("mongo:3.7")) is None  # not whole: as if it were not there
    blob.write_bytes(data[:-1] + b"?")
    with pytest.raises(LabkitError, match="does not match digest"):
        await lines_of(store, "mongo:3.7")
    assert store.images() == []


def test_certificates_are_looked_for_in_the_lab_first(tmp_path: Path) -> None:
    assert certificate_dirs()[0] == tmp_path / "home/etc/certs.d"
