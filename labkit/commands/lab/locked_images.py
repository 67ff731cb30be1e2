"""Fetching a course's images at the versions of its lock, and renewing that lock."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError, LabkitError, NotFound, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.packages import cache_packages
from labkit.client.selection import Selection
from labkit.commands.docker.image.manage import pull_image
from labkit.commands.docker.registry.credentials import auth_header
from labkit.commands.lab.course_sources import fetch_from_course
from labkit.commands.surface import BufferSurface, Surface
from labkit.records.course.image_lock import (
    LockedImage,
    course_lock,
    find_locked,
    format_lock,
    lock_key,
    read_lock,
)
from labkit.records.labs.labs import lab_at


def fetch_image(
    client: Client, name: str, surface: Surface, lock: Mapping[str, LockedImage] | None = None
) -> bool:
    """Provide an image under `name`, unless that name is taken. Return whether it was fetched.

    An image in the lock, by default the course's, comes at its locked version. Any other is pulled
    as `docker pull` does, and so is every image if no registry answers. Raises LabkitError.
    """
    if _has_image(client, name):
        return False
    if lock is None:
        lock = read_lock(course_lock())
    image = find_locked(lock, name)
    if lab_at(client.selection.paths) is None:
        _download(client, name, image, surface)
    elif not _restore(client, name, image):
        _download(client, name, image, surface)
        _ask_cache(client, "add", name)
    return True


def prefer_locked(name: str, selection: Selection) -> None:
    """Fetch an image that labkit is about to run into the lab, without output.

    After a failure, whatever runs the image pulls it by its name and reports the reason.
    """
    with closing(Client.of_lab(selection.acting_for(None))) as client, suppress(LabkitError):
        client.wake = partial(ensure_daemon, selection.paths)
        fetch_image(client, name, BufferSurface())


def fetch_locked(client: Client, name: str, image: LockedImage, surface: Surface) -> None:
    """Download an image of the lock, and never a stand-in, into the cache. Raises LabkitError."""
    _tag(client, _pull_locked(client, image, surface), parse(name).with_default_tag())
    _ask_cache(client, "add", name)


def is_cached(lab: Client, name: str, image: LockedImage | None) -> bool:
    """Return whether a lesson would take an image from the cache. Raises LabkitError."""
    return any(
        lab.json("GET", "/v1/images/cache", query={"name": candidate})["is_cached"]
        for candidate in _cache_names(name, image)
    )


def _cache_names(name: str, image: LockedImage | None) -> list[str]:
    """Return the locked image's name, then that under which the learner may have another."""
    return [f"{lock_key(name)}@{image.digest}", name] if image else [name]


def _restore(client: Client, name: str, image: LockedImage | None) -> bool:
    names = _cache_names(name, image)
    return any(_ask_cache(client, "restore", candidate).get("restored") for candidate in names)


def _ask_cache(client: Client, operation: str, name: str) -> JsonDict:
    if client.is_local_lab:
        with closing(LabClient(client.selection, timeout_s=None)) as lab:
            return dict(lab.json("POST", f"/v1/images/cache/{operation}", query={"name": name}))
    return {}


def _download(client: Client, name: str, image: LockedImage | None, surface: Surface) -> None:
    reference = parse(name).with_default_tag()
    if image is None:
        surface.out(f"Fetching the image {name}.\n")
        pull_image(client, surface, reference)
        return
    size = f", about {format_size(image.size, digits=3)}" if image.size else ""
    surface.out(f"Fetching the image {name} (version {image.version}{size}).\n")
    try:
        source = _pull_locked(client, image, surface)
    except Unavailable as error:
        from labkit.host.offline import bundles
        from labkit.host.offline.pull import TRY_LATER

        # A busy registry might answer the next request, but with a version that is not locked.
        is_busy = TRY_LATER in error.message or "toomanyrequests" in error.message
        if is_busy and bundles.find(parse(image.name).with_default_tag()) is None:
            raise
        _pull_offline(client, image, reference, surface)
        return
    _tag(client, source, reference)


def _pull_offline(client: Client, image: LockedImage, target: Reference, surface: Surface) -> None:
    """Provide `target` through the entry's own name, under which a bundle has the image."""
    source = parse(image.name)
    was_present = _has_image(client, image.name)
    if not was_present:
        pull_image(client, surface, source)
    _tag(client, source, target)
    if not was_present and source != target:
        client.request("DELETE", f"/images/{image.name}")


def _tag(client: Client, source: Reference, target: Reference) -> None:
    if not _has_image(client, target.familiar):  # the learner may have taken it during the download
        query = {"repo": target.familiar_name, "tag": target.tag}
        client.request("POST", f"/images/{source.familiar}/tag", query=query)


def _has_image(client: Client, name: str) -> bool:
    try:
        client.request("GET", f"/images/{name}/json")
    except NotFound:
        return False
    return True


def _pull_locked(client: Client, image: LockedImage, surface: Surface) -> Reference:
    """Pull an image by its digest, or else by its version, and return the reference used."""
    if _has_image(client, image.by_digest.familiar) or fetch_from_course(client, image, surface):
        return image.by_digest
    try:
        pull_image(client, surface, image.by_digest)
    except NotFound:
        surface.out(
            f"The registry lacks the locked digest {image.digest[:19]}; "
            f"using {image.by_version.familiar} instead.\n"
        )
        if not _has_image(client, image.by_version.familiar):
            pull_image(client, surface, image.by_version)
        return image.by_version
    return image.by_digest


def fetch_packages(client: Client, image: LockedImage, surface: Surface) -> None:
    """Fill the lab's package cache with what the course installs in an image."""
    surface.out(f"Keeping the packages of `{image.install}` for use without a network.\n")
    cache_packages(client, image.name, image.install)


def fetch_course(client: Client, lock: Mapping[str, LockedImage], surface: Surface) -> list[str]:
    """Fetch all images of a lock with their packages, and return the names of those that failed."""
    if not lock:
        raise CommandError(
            "the image lock has no entries", hint="labkit images lock IMAGE adds one"
        )
    failed, summary = [], []
    for image in lock.values():
        try:
            if not _has_image(client, image.name):
                _download(client, image.name, image, surface)
            _ask_cache(client, "add", image.name)
            if image.install:
                fetch_packages(client, image, surface)
            summary.append(f"{image.name}: {_describe_local(client, image)}\n")
        except LabkitError as error:
            failed.append(image.name)
            summary.append(f"{image.name}: FAILED: {error.message}\n")
    surface.out("".join(summary))
    return failed


def _describe_local(client: Client, image: LockedImage) -> str:
    """Describe the image that has a locked name in the lab."""
    details = client.json("GET", f"/images/{image.name}/json")
    if image.by_digest.familiar in details["RepoDigests"]:
        return f"{image.version}, as locked"
    replacement = f"to replace it, docker rmi {image.name} and fetch again"
    if STAND_IN_LABEL in (details["Config"].get("Labels") or {}):
        return f"a stand-in; {replacement} with a network"
    if image.by_version.familiar in details["RepoTags"]:
        return f"{image.version}, with another digest than the locked one"
    return f"kept, although it is not the locked {image.version}; {replacement}"


def renew_lock(lab: Client, path: Path, names: list[str], surface: Surface) -> None:
    """Lock `names`, or all images of the lock, at the releases that their tags point to now.

    Raises LabkitError, and leaves the file unchanged, if one of them cannot be resolved.
    """
    lock = read_lock(path) if path.exists() or not names else {}
    for name in [lock_key(name) for name in names or lock]:
        headers = auth_header(parse(name).domain, lab.selection)
        release = lab.request("GET", "/v1/images/release", query={"of": name}, headers=headers)
        previous = lock.get(name, LockedImage(name, "", ""))
        image = lock[name] = replace(previous, **release.json())
        if not previous.digest:
            change = "added"
        elif previous.digest == image.digest:
            change = "unchanged"
        elif previous.version == image.version:
            change = "new digest"
        else:
            change = f"was {previous.version}"
        surface.out(f"{name}: {image.version} ({change})\n")
    try:
        replace_file(path, format_lock(lock.values()), mode=0o644)
    except OSError as error:
        raise CommandError(f"cannot write the image lock {path}: {error.strerror}") from error
    surface.out(f"Wrote {path}.\n")
