"""The choice between the machine's kernel and User-Mode Linux for running sandboxes."""

from __future__ import annotations

import importlib.util
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from labkit.base.errors import InvalidParameter, SystemFailure, Unavailable
from labkit.client.selection import Selection
from labkit.grading.sandbox.guest_lab import GuestLabFactory
from labkit.grading.sandbox.interface import BaseLabFactory
from labkit.grading.sandbox.lab import LabFactory, can_map_id_range, refuse_without_namespaces
from labkit.grading.sandbox.launcher import Zygote
from labkit.records.labs.disk_usage import grader_store


class NoSandbox(SystemFailure):
    """No kernel that may be used can keep submissions apart."""


def _own_kernel_reason(kernel: str) -> str:
    """Return why the machine's kernel is not used, or "" if it is. Raises NoSandbox."""
    kernel = kernel or os.getenv("LABKIT_KERNEL", "")
    if kernel == "own":
        return "cannot grade here: a kernel of its own was asked for"
    try:
        refuse_without_namespaces()
    except SystemFailure as error:
        if kernel == "machine":
            raise NoSandbox(error.message, hint=error.hint) from error
        return error.message
    return ""


def offers_user_ids(kernel: str = "") -> bool:
    """Return whether the sandboxes of `open_factory` will have a range of IDs."""
    return bool(_own_kernel_reason(kernel)) or can_map_id_range()


def require_package(name: str) -> None:
    """Raise InvalidParameter if a package of the extra `grading` is not installed."""
    if importlib.util.find_spec(name) is None:
        raise InvalidParameter(
            f"grading runs notebooks with {name}, which is not installed",
            hint="in labkit's source directory: pip install '.[grading]'",
        )


@contextmanager
def open_factory(
    user: Selection, kernel: str = "", *, images: Path | None = None
) -> Iterator[BaseLabFactory]:
    """Provide sandboxes in the kernel "machine" or "own". Raises NoSandbox.

    The default is LABKIT_KERNEL, or else the machine's kernel if it allows namespaces.
    `images` is their image store, if not the grader's.
    """
    require_package("ipykernel")
    images = images or grader_store(user.paths)
    reason = _own_kernel_reason(kernel)
    if not reason:
        with Zygote() as zygote, closing(LabFactory(zygote, user, images=images)) as factory:
            yield factory
        return
    try:
        guest_factory = GuestLabFactory(user, images=images)
    except Unavailable as error:
        raise NoSandbox(f"{reason}; {error.message}", hint=error.hint) from error
    with closing(guest_factory):
        yield guest_factory
