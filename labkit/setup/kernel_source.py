"""Provide the source of Linux for `make kernel`, in a version that labkit is tested with.

This runs in the clone's environment, before labkit's dependencies are installed.
"""

import os
import shutil
import sys
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.packages.uml_download import unpack_from_any_archive
from labkit.base.packages.unpacked_packages import UNPACKED
from labkit.setup.packages import provide

TESTED_SOURCES = ("linux-source-6.1", "linux-source-6.12")


def has_tested_source() -> bool:
    for root in (Path("/"), UNPACKED):
        for package in TESTED_SOURCES:
            if any(root.glob(f"usr/src/{package}.tar.*")):
                return True
    return False


def main() -> None:
    if os.getenv("LINUX_SOURCE") or has_tested_source() or not shutil.which("apt-get"):
        return
    try:
        unpack_from_any_archive(TESTED_SOURCES)
    except SystemFailure as error:
        print(f"labkit: {error.message}\nlabkit: trying the distribution's own version instead.")
        provide(["linux-source"], unpack=True)


if __name__ == "__main__":
    try:
        main()
    except OSError as error:
        sys.exit(f"labkit: cannot store the kernel's source: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
