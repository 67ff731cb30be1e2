"""Say which OS packages are missing; as root install them, otherwise print the line to run.

Only apt is run: for dnf, pacman and zypper the line is printed.

Usage: python -m labkit.setup.packages LIST [--unpack]. With --unpack, a user without root gets
the packages unpacked into the Python environment that runs this program.
"""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.output.status_line import running_step
from labkit.base.packages.unpacked_packages import UNPACKED, is_unpacked, unpack_packages
from labkit.setup.os_packages import MissingPackages, missing_packages, read_package_list


def _install(missing: MissingPackages) -> Sequence[str]:
    """Install packages as root, and return those that are still missing."""
    print(f"labkit: installing OS packages: {' '.join(missing.names)}", flush=True)
    argv = ["sh", "-c", "\n".join(missing.commands())]
    with running_step("installing OS packages"):
        subprocess.run(argv, stdout=subprocess.DEVNULL, check=False)
    return missing_packages(missing.names).names


def _unpack(packages: Sequence[str]) -> Sequence[str]:
    """Unpack those of the packages that are not unpacked yet, and return those that failed."""
    names = [name for name in packages if not is_unpacked(name)]
    if names:
        print(f"labkit: unpacking OS packages into {UNPACKED}: {' '.join(names)}", flush=True)
        try:
            with running_step("unpacking OS packages"):
                unpack_packages(names)
        except (SystemFailure, OSError) as error:
            print(f"labkit: cannot unpack all of them: {error}", file=sys.stderr)
    return [name for name in names if not is_unpacked(name)]


def provide(packages: Sequence[str], *, unpack: bool = False) -> None:
    """Install, unpack or name the missing packages. One that cannot be had stops nothing."""
    if sys.platform != "linux":  # a client of another engine needs no OS packages
        return
    missing = missing_packages(packages)
    is_root = os.geteuid() == 0
    if missing.names and missing.manager == "apt-get" and (is_root or unpack):
        failed = _install(missing) if is_root else _unpack(missing.names)
        if failed:
            print(f"labkit: going on without {', '.join(failed)}; the reason is above.")
        return
    if missing.names:
        print(f"labkit: some OS packages are missing. As root, run:\n\n    {missing.one_line()}\n")
    if missing.unavailable:
        manager = missing.manager or "this machine's package manager"
        print(f"labkit: {manager} has no equivalent of Debian's {', '.join(missing.unavailable)}.")
    if missing.names or missing.unavailable:
        print("labkit: going on without them; `labkit doctor` says what each one is good for.")


if __name__ == "__main__":
    try:
        provide(read_package_list(Path(sys.argv[1])), unpack="--unpack" in sys.argv)
    except KeyboardInterrupt:
        sys.exit(130)
