"""Fetching a locked image from the mirror or the bundle that course.toml names."""

from __future__ import annotations

import hashlib
from contextlib import closing
from pathlib import Path

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN
from labkit.base.errors import InvalidParameter, LabkitError, Unavailable, Unsupported
from labkit.base.files.stored_file import locked
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.start_options import start_option
from labkit.client import Client, LabClient
from labkit.commands.progress import show_progress
from labkit.commands.surface import Surface
from labkit.records.course.course_directory import course_settings
from labkit.records.course.image_lock import LockedImage, course_lock
from labkit.records.course.image_sources import parse_sources

_BUNDLE_BYTES_MAX = 8 << 30


def fetch_from_course(client: Client, image: LockedImage, surface: Surface) -> bool:
    """Provide an image under its digest, and return whether a source had it.

    A failure is only shown: at home, the classroom's server is out of reach and Docker Hub is not.
    """
    file, settings = course_settings()
    sources = parse_sources(settings, file)
    mirror = sources.mirror if image.by_digest.domain == DEFAULT_DOMAIN else ""
    for kind, address, fetch in (("mirror", mirror, _pull), ("bundle", sources.bundle, _load)):
        if not address:
            continue
        try:
            if not client.is_local_lab:
                raise Unsupported("it serves only the lab's own engine")
            fetch(client, address, image, surface)
        except (LabkitError, OSError) as error:
            reason = getattr(error, "strerror", None) or error
            surface.out(f"The course's {kind} {address} was not used: {reason}\n")
        else:
            surface.out(f"It came from the course's {kind}, and matches the lock.\n")
            return True
    return False


def _require_network(paths: LabPaths) -> None:
    if start_option(paths, "LABKIT_OFFLINE") not in ("", "0", "images"):
        raise Unavailable("this lab was started with --offline")


def _pull(client: Client, mirror: str, image: LockedImage, surface: Surface) -> None:
    _require_network(client.selection.paths)
    query = {"name": str(image.by_digest), "mirror": mirror}
    with closing(LabClient(client.selection, timeout_s=None)) as lab:
        show_progress(lab.stream("POST", "/v1/images/pull-mirrored", query=query), surface)


def _load(client: Client, bundle: str, image: LockedImage, surface: Surface) -> None:
    from labkit.commands.lab.bundled_image import load_bundled_image

    architecture = client.json("GET", "/version")["Arch"]
    bundle = bundle.replace("{arch}", architecture)
    if bundle.startswith("/"):
        load_bundled_image(client, Path(bundle), image.by_digest, architecture)
    else:
        with locked(_downloads(client.selection.paths)):
            path = _download_once(bundle, surface, client.selection.paths)
            try:
                load_bundled_image(client, path, image.by_digest, architecture)
            except InvalidParameter:
                path.unlink()  # it may be a login page, or parts of two editions
                raise
    client.request("GET", f"/images/{image.by_digest.familiar}/json")  # the engine's verdict


def _downloads(paths: LabPaths) -> Path:
    return paths.own.home / "image-cache" / "bundles"


def _download_once(url: str, surface: Surface, paths: LabPaths) -> Path:
    """Return a copy of a bundle, which is downloaded again after the lock has changed."""
    from labkit.base.network.download import download

    url_key = hashlib.sha256(url.encode()).hexdigest()[:16]
    lock_key = hashlib.sha256(course_lock().read_bytes()).hexdigest()[:16]
    path = _downloads(paths) / f"{url_key}-{lock_key}.tar"
    if path.exists():
        return path

    def report(size: int) -> None:
        detail = {"current": size}
        surface.progress({"id": "bundle", "status": "Downloading", "progressDetail": detail})

    _require_network(paths)
    surface.out("Downloading the course's bundle, which has the images of all chapters.\n")
    path.parent.mkdir(exist_ok=True)
    partial = path.with_suffix(".part")  # not `replacing`: an interrupted download is resumed
    download(url, partial, _BUNDLE_BYTES_MAX, report)
    surface.progress({"id": "bundle", "status": "Download complete", "progressDetail": {}})
    for outdated in set(path.parent.glob(f"{url_key}-*")) - {partial}:
        outdated.unlink()
    return partial.rename(path)


def remove_downloaded_bundles(paths: LabPaths) -> int:
    """Delete the copies of courses' bundles, and return their size in bytes."""
    freed_bytes = 0
    with locked(_downloads(paths)):
        for path in list(_downloads(paths).glob("*")):
            freed_bytes += path.stat().st_size
            path.unlink()
    return freed_bytes
