"""Say which OS packages are missing; as root install them, otherwise print the line to run.

Only apt is run: for dnf, pacman and zypper the line is printed.

Usage: packages.py LIST. Runs on the system's own Python, before any environment exists.
"""

import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from labkit.base.os_packages import missing_packages, read_package_list


def main(path):
    if sys.platform != "linux":  # a client of another engine needs no OS packages
        return 0
    missing = missing_packages(read_package_list(Path(path)))
    commands = missing.commands()
    if commands and missing.manager == "apt-get" and os.geteuid() == 0:
        print(f"labkit: installing OS packages: {' '.join(missing.names)}", flush=True)
        argv = ["sh", "-ec", "\n".join(commands)]
        status = subprocess.run(argv, stdout=subprocess.DEVNULL, check=False).returncode
        if status:
            print(f"labkit: apt-get failed; by hand: {commands[-1]}", file=sys.stderr)
        return status
    if commands:
        print(f"labkit: some OS packages are missing. As root, run:\n\n    {commands[-1]}\n")
    if missing.unavailable:
        manager = missing.manager or "this machine's package manager"
        print(f"labkit: {manager} has no equivalent of Debian's {', '.join(missing.unavailable)}.")
    if commands or missing.unavailable:
        print("labkit: going on without them; `labkit doctor` says what each one is good for.")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
