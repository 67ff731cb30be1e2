"""Give the lab a kernel of its own, if this machine allows no containers.

`make lab` runs this in labkit's environment, in the repository's root. Debian's kernel is installed
at once, and its network modules are built in the background, unless --wait is given. Where
that kernel or its source cannot be had, labkit's kernel is built instead, if the user agrees.
"""

import os
import select
import shutil
import subprocess
import sys
from pathlib import Path

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.output.status_line import running_step
from labkit.base.packages import uml_modules
from labkit.base.packages.uml_download import provide_kernel, unpack_from_any_archive
from labkit.base.packages.uml_installation import (
    BUILD_PROGRESS,
    BUILT_KERNEL,
    SUPPORT_PACKAGES,
    lacks_modules,
    mirror_advice,
    why_impossible,
)
from labkit.daemon.uml import module_build, slirp
from labkit.daemon.uml.needed import selection_reason
from labkit.setup.packages import provide

ANSWER = Path("build/kernel-answer")
ANSWER_TIMEOUT_S = 30


def has_consent() -> bool:
    """Ask once whether to build. An answer is stored, so that an interrupted build continues."""
    if not ANSWER.exists():
        if not sys.stdin.isatty():
            return False
        print(
            "Build it in the background? It takes 2 GB of disk, and about 15 minutes on two cores. "
            f"[y/N, {ANSWER_TIMEOUT_S} s] ",
            end="",
            flush=True,
        )
        if not select.select([sys.stdin], [], [], ANSWER_TIMEOUT_S)[0]:
            print()
            return False
        ANSWER.parent.mkdir(exist_ok=True)
        ANSWER.write_bytes(sys.stdin.buffer.readline())
    return ANSWER.read_bytes().strip().lower() in (b"y", b"yes")


def install_packages() -> bool:
    """Install Debian's kernel and the programs that it needs; return whether that worked."""
    provide([*SUPPORT_PACKAGES, *module_build.TOOLS.values(), "busybox-static"], unpack=True)
    if shutil.which("apt-get") is None:
        print("labkit: Debian's kernel can be downloaded only on a machine with apt.")
        return False
    try:
        with running_step("getting the lab's kernel"):
            provide_kernel()
    except OSError as error:
        print(f"labkit: cannot store the kernel: {error}")
        return False
    except SystemFailure as error:
        print(f"labkit: cannot download a kernel: {error.message}\n  next: {mirror_advice()}")
        return False
    if slirp.is_too_old():
        try:
            unpack_from_any_archive(["slirp4netns"], debian_only=True)
        except SystemFailure as error:
            print(f"labkit: the machine's slirp4netns is too old, and labkit {error.message}")
    return True


def main() -> int | str:
    if "--wait" in sys.argv:
        if reason := why_impossible():
            return f"labkit: {reason}"
        if not install_packages():
            return 1
        print("labkit: building the kernel's network modules, for about two minutes", flush=True)
        return module_build.main()
    if os.getenv("LABKIT_LINUX") or BUILT_KERNEL.exists():
        return 0
    reason = selection_reason()
    if not reason:
        return 0
    print(f"labkit: containers need a kernel of the lab's own here ({reason})", flush=True)
    if not install_packages():
        print("labkit: the alternative is labkit's kernel, which is built from source.")
        offer_kernel()
    elif lacks_modules():
        if failure := uml_modules.build_failure():
            print(f"labkit: the last build of the kernel's network modules failed: {failure}")
            print("labkit: labkit's own kernel needs no modules.")
            offer_kernel()
        print("labkit: building the kernel's network modules meanwhile, for about two minutes.")
        uml_modules.report_progress(0)  # the lab may start before the build does
        # Only a failure is printed, so that JupyterLab's address stays the last message.
        command = [sys.executable, "-m", module_build.__name__]
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    return 0


def offer_kernel() -> None:
    if has_consent():
        print("labkit: building it meanwhile. Ctrl+C stops the build, and `make lab` continues it.")
        # The start page is written while the source is still being downloaded.
        BUILD_PROGRESS.parent.mkdir(exist_ok=True)
        BUILD_PROGRESS.write_text("0\n")
        subprocess.Popen(["nice", "make", "--silent", "kernel"], stdin=subprocess.DEVNULL)
    else:
        print("labkit: `make kernel` builds it in about 15 minutes, also while the lab runs.")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (LabkitError, OSError) as error:
        sys.exit(f"labkit: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
