"""What the tests of labkit-oci share."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.host.isolation.oci.oci_kit import Runtime, runtime


@pytest.fixture
def oci(short_tmp: Path) -> Iterator[Runtime]:
    """labkit-oci on a bundle of its own; asserts that nothing is left of it."""
    if shutil.which("busybox") is None:
        pytest.skip("busybox is missing (Debian package busybox-static)")
    with runtime(short_tmp) as instance:
        yield instance
