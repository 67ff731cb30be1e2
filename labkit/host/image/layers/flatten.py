"""Flattening of layers into one directory, for hosts that cannot mount overlayfs."""

from __future__ import annotations

import os
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.files.directories import open_directory
from labkit.host.image.layers.apply import LayerApplier
from labkit.host.image.layers.diff import write_upper
from labkit.host.image.tar.reader import TarReader
from labkit.host.image.tar.writer import TarWriter


def copy_stack(layers: Sequence[Path], target: Path) -> None:
    """Merge `layers` (topmost first) into the directory `target`, applying their whiteouts.

    Each layer is streamed as a tar archive, so the result cannot differ from an overlay mount.
    """
    target_fd = open_directory(target)
    try:
        for layer in reversed(layers):
            _merge(layer, target_fd)
            status = os.stat(layer)
            with suppress(OSError):  # an id outside a rootless lab's map
                os.chown(target_fd, status.st_uid, status.st_gid)
            os.chmod(target_fd, status.st_mode & 0o7777)
    finally:
        os.close(target_fd)


def _merge(layer: Path, target_fd: int) -> None:
    read_end, write_end = os.pipe()
    failure: list[BaseException] = []

    def produce() -> None:
        source_fd = open_directory(layer)
        try:
            with open(write_end, "wb") as pipe:
                writer = TarWriter(pipe.write)
                write_upper(source_fd, writer)
                writer.close()
        # The reader has failed, and raises its own error.
        except BrokenPipeError:
            pass
        except BaseException as error:  # noqa: BLE001 - handed to the reading side
            failure.append(error)
        finally:
            os.close(source_fd)

    thread = threading.Thread(target=produce, name="labkit-copy-layer")
    thread.start()
    try:
        with open(read_end, "rb") as pipe, LayerApplier(target_fd, deletions="merge") as applier:
            applier.apply(TarReader(pipe))
    finally:
        thread.join()
    if failure:
        raise failure[0]
