"""The download of an exercise's images and packages, before any submission runs."""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.shared_packages import share_packages
from labkit.client import Client, LabClient
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.client.spawn import ensure_daemon, is_daemon_running
from labkit.commands.lab.locked_images import fetch_image
from labkit.commands.surface import BufferSurface
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory

_USES_LISTS = re.compile(r"\b(apt|apk)\b")


def has_registry() -> bool:
    """Return whether the user lets the lab ask a registry for official images."""
    return os.getenv("LABKIT_OFFLINE", "") in ("", "0")


def download_images(names: Sequence[str], own: Client, say: Callable[[str], None]) -> list[str]:
    """Fetch images into the user's own lab; a sandbox has no network. Return error messages."""
    if not names:
        return []
    with running_own_lab(own.selection.paths):
        for name in names:
            say(f"fetching the image {name}")
            try:
                fetch_image(own, name, BufferSurface())
            except LabkitError as error:
                return [f"the image {name} is not available: {error.message}"]
    return []


@contextlib.contextmanager
def running_own_lab(paths: LabPaths) -> Iterator[None]:
    """Run the user's own lab for the block; stop it again unless it has come into use."""
    was_running = is_daemon_running(paths)
    ensure_daemon(paths)
    try:
        yield
    finally:
        if not was_running and not _is_in_use(paths):
            take_down(paths)


def _is_in_use(paths: LabPaths) -> bool:
    with (
        contextlib.closing(Client.of_lab(Selection(paths))) as own,
        contextlib.closing(LabClient(Selection(paths))) as lab,
    ):
        return bool(own.json("GET", "/containers/json")) or len(lab.json("GET", "/v1/nodes")) > 1


def download_packages(
    commands: Mapping[str, str],
    lab: BaseLab,
    factory: BaseLabFactory,
    say: Callable[[str], None],
) -> None:
    """Run each image's install command, and keep its downloads in the store. Raises LabkitError.

    A command runs once for each image, so that a regrade sees the same versions. The exception is
    apt and apk, whose lists all exercises share.
    """
    catalog, store = factory.user.paths.own.home / "catalog", factory.taken.parent
    for image, command in commands.items():
        key = f"{lab.world().image(image)['Id']} {command}"
        receipt = store / f"packages-{hashlib.sha256(key.encode()).hexdigest()[:16]}"
        if receipt.exists():
            continue
        say(f"fetching packages for {image}: {command}")
        pending = receipt.with_suffix(".pending")
        try:
            pending.write_text(key, encoding="utf-8")
            lab.install(image, command, factory.user.paths)
            if _USES_LISTS.search(command):
                _follow_new_lists(lab, store, say, factory.user.paths)
            # Not the whole cache, which may hold the instructor's private packages.
            share_packages(catalog, store, served_since_ns=pending.stat().st_mtime_ns)
            pending.rename(receipt)
        except OSError as error:
            raise SystemFailure(
                f"cannot store the packages for {image}: {error.strerror}"
            ) from error


def _follow_new_lists(
    lab: BaseLab, store: Path, say: Callable[[str], None], paths: LabPaths
) -> None:
    """Repeat earlier exercises' commands: new lists may name versions that the store lacks."""
    for receipt in sorted(store.glob("packages-" + "?" * 16)):
        image_id, _, command = receipt.read_text(encoding="utf-8").partition(" ")
        if _USES_LISTS.search(command):
            try:
                lab.install(image_id, command, paths)
            except LabkitError as error:
                say(f"an earlier exercise must fetch its packages again: {error.message}")
                receipt.unlink()
