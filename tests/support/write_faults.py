"""A full disk or a kill at the Nth write of another process, which needs no change for that."""

import contextlib
import ctypes
import mmap
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.release_sample import drawn
from tests.support.seed import SEED

FAULTS = ("full-disk", "kill")


class _Control(ctypes.Structure):
    _fields_ = (
        ("count", ctypes.c_int64),
        ("fails_at", ctypes.c_int64),
        ("kills", ctypes.c_int64),
        ("root", ctypes.c_char * 512),
        ("failed", ctypes.c_char * 512),
    )


class WriteFaults:
    """The faults of the processes that were started with `environment`."""

    def __init__(self, directory):
        if shutil.which("cc") is None:
            pytest.skip("cc is missing")
        library, shared = directory / "write_faults.so", directory / "control"
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        shared.write_bytes(bytes(ctypes.sizeof(_Control)))
        with shared.open("r+b") as file:
            self._control = _Control.from_buffer(mmap.mmap(file.fileno(), 0))
        self.environment = {"LD_PRELOAD": str(library), "WRITE_FAULTS": str(shared)}

    @contextlib.contextmanager
    def injected(self, root, fault="", number=0):
        """Fail at write `number` below `root`. A full disk lasts until the block ends."""
        control = self._control
        control.root, control.failed = os.fsencode(root), b""
        control.count, control.kills, control.fails_at = 0, fault == "kill", number
        try:
            yield
        finally:
            control.fails_at = 0

    @property
    def count(self):
        """The number of writes since the last block began."""
        return self._control.count

    @property
    def failed_write(self):
        """The call and the path at which the last block's fault began, or "" if it never did."""
        return os.fsdecode(self._control.failed)


def chosen_writes(count, sample, subject):
    """Return the numbers of all `count` writes, or of a `sample` that the seed draws."""
    assert count, "no write was seen"
    numbers = range(1, count + 1)
    if sample is None:
        return list(numbers)
    return sorted(drawn(numbers, sample, subject))


def check_each(numbers, check, faults):
    """Call `check` with each number, and report all that fail, which often share a cause."""
    failures = []
    for number in numbers:
        try:
            check(number)
        except AssertionError as error:
            failures.append(f"seed {SEED}, write {number}, {faults.failed_write}: {error}"[:900])
    if failures:
        pytest.fail("\n".join([f"{len(failures)} of {len(numbers)}", *failures]), pytrace=False)
