"""`python -m labkit.daemon.uml.module_build`: complete nftables in Debian's User-Mode Linux.

That kernel's nf_tables has no IPv4, IPv6 or inet family. This builds replacements from the kernel's
exact source, which takes two CPU minutes and no root. A running lab starts to use them by itself.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import LabkitError, SystemFailure, Unsupported
from labkit.base.files.disk_space import require_free_space
from labkit.base.files.stored_file import lock_file
from labkit.base.linux.available_memory import compiler_jobs
from labkit.base.packages import uml_modules
from labkit.base.packages.uml_download import download_kernel_source
from labkit.base.packages.uml_installation import installation_advice, rebuild_advice
from labkit.base.packages.unpacked_packages import (
    LAUNCHERS,
    UNPACKED,
    find_system_program,
    unpack_packages,
)

TOOLS = {"bc": "bc", "bison": "bison", "flex": "flex", "patch": "patch", "xz": "xz-utils"}
"""The programs that the build needs beside make and a compiler, with their packages."""
_OPTIONS = (
    "NF_TABLES_INET=y", "NF_TABLES_IPV4=y", "NF_TABLES_IPV6=y", "NF_TABLES_NETDEV=y",
    "NFT_NAT=m", "NFT_FIB_IPV4=m", "NFT_FIB_IPV6=m", "NFT_FIB_INET=m",
)  # fmt: skip
_MODULES = (
    "nf_tables", "nf_nat", "nft_chain_nat", "nft_nat", "nft_masq", "nft_socket",
    "nft_fib", "nft_fib_ipv4", "nft_fib_ipv6", "nft_fib_inet",
)  # fmt: skip
_NETFILTER = "net/netfilter"
_SOURCES = (
    "Kbuild", "Makefile", "arch/um", "arch/x86", "include", "kernel", "scripts", "tools/include",
    _NETFILTER, "net/ipv4/netfilter", "net/ipv6/netfilter",
)  # fmt: skip
"""The twelfth of the source that the build reads, apart from every Kconfig file."""
_UNUSED_HOST_PROGRAMS = re.compile(r"^.*\+= (selinux|ipe|sign-file)$", re.MULTILINE)
"""Lines of scripts/Makefile whose programs need more of the source, or OpenSSL's headers."""
_OBJECTS = 50
"""Roughly how many object files the modules have, for the progress."""
_COMPILING_PERCENT = 50


class _Build:
    """One build in the temporary directory `work`."""

    def __init__(self, work: Path) -> None:
        self._work = work
        self._source = work / "linux"
        self._source.mkdir()
        self._kernel = uml_modules.package_root() / uml_modules.PROGRAM
        self._percent = 0

    def percent(self) -> int:
        compiled = len(list((self._source / _NETFILTER).glob("*.o")))
        return min(99, self._percent + (100 - _COMPILING_PERCENT) * compiled // _OBJECTS)

    def run(self, tree: Path) -> None:
        release = self._run(self._kernel, "--version").strip()
        self._download()
        self._percent = 20
        self._unpack()
        self._percent = 35
        self._configure()
        self._percent = _COMPILING_PERCENT
        self._compile()
        self._install(release, tree)

    def _download(self) -> None:
        missing = [package for name, package in TOOLS.items() if not find_system_program(name)]
        if missing:
            unpack_packages(missing)
        self._percent = 8
        download_kernel_source(self._work)

    def _unpack(self) -> None:
        tar = ("tar", "--extract", "--no-same-owner", "--use-compress-program=xz -T0", "--file")
        members = [f"*/{path}" for path in _SOURCES]
        self._run(
            *tar,
            self._archive("orig"),
            "--strip-components=1",
            "--wildcards",
            "*/Kconfig*",
            "--no-wildcards-match-slash",
            *members,
        )
        self._run(*tar, self._archive("debian"), "debian/patches")
        patches = self._source / "debian/patches"
        for name in (patches / "series").read_text(encoding="utf-8").splitlines():
            if name.strip() and not name.startswith("#"):
                with contextlib.suppress(SystemFailure):  # most are for files that were left out
                    self._run("patch", "--force", "--strip=1", "--input", patches / name.strip())
        for path in _SOURCES:
            for rejected in (self._source / path).rglob("*.rej"):
                raise SystemFailure(f"one of Debian's patches does not fit {rejected.stem}")

    def _archive(self, kind: str) -> Path:
        for path in self._work.glob(f"linux_*.{kind}.tar.xz"):
            return path
        raise Unsupported(f"the kernel's source has no .{kind}.tar.xz file, as Debian's has")

    def _configure(self) -> None:
        # Not the package's config.gz: container images leave out /usr/share/doc.
        config = self._run(self._kernel, "--showconfig")
        config += "".join(f"CONFIG_{option}\n" for option in _OPTIONS)
        (self._source / ".config").write_text(config, encoding="utf-8")
        makefile = self._source / "scripts/Makefile"
        text = _UNUSED_HOST_PROGRAMS.sub("", makefile.read_text(encoding="utf-8"))
        makefile.write_text(text, encoding="utf-8")
        self._make("olddefconfig")
        self._make("modules_prepare")

    def _compile(self) -> None:
        directory = self._source / _NETFILTER
        for family in ("ipv4", "ipv6"):
            shutil.copy(self._source / f"net/{family}/netfilter/nft_fib_{family}.c", directory)
        objects = " ".join(f"{name}.o" for name in _MODULES)
        with open(directory / "Makefile", "a", encoding="utf-8") as makefile:
            makefile.write(f"\nobj-y :=\nobj-m := {objects}\n")
        # Without the kernel's own objects, every symbol that it exports looks undefined.
        self._make(f"M={_NETFILTER}", "KBUILD_MODPOST_WARN=1", "modules")

    def _install(self, release: str, tree: Path) -> None:
        with tempfile.TemporaryDirectory(dir=tree.parent, prefix=".") as parent:
            draft = Path(parent, "tree")
            directory = draft / "lib/modules" / release
            (directory / "updates").mkdir(parents=True)
            for name in _MODULES:
                shutil.copy(self._source / _NETFILTER / f"{name}.ko", directory / "updates")
            packaged = uml_modules.packaged_modules() / release
            for name in ("kernel", "modules.order", "modules.builtin", "modules.builtin.modinfo"):
                (directory / name).symlink_to(packaged / name)
            self._run("depmod", "--basedir", draft, release)
            draft.rename(tree)

    def _make(self, *arguments: str) -> None:
        flags = ("ARCH=um", "KCFLAGS=-g0", "HOSTCFLAGS=-O0")
        self._run("make", "--silent", f"--jobs={compiler_jobs()}", *flags, *arguments)

    def _run(self, *argv: str | Path) -> str:
        # The system's compiler built the kernel, and the user's CC or MAKEFLAGS must not count.
        path = ("/usr/bin:/bin:/usr/sbin:/sbin", *os.get_exec_path(), str(UNPACKED / LAUNCHERS))
        process = subprocess.run(
            argv,
            cwd=self._source,
            env={"PATH": os.pathsep.join(path), "TMPDIR": str(self._work)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            check=False,
        )
        if process.returncode:
            last_lines = "; ".join(process.stderr.strip().splitlines()[-4:])
            raise SystemFailure(f"{Path(argv[0]).name} failed: {last_lines}")
        return process.stdout


@contextlib.contextmanager
def _reporting_progress(build: _Build) -> Iterator[None]:
    has_ended = threading.Event()

    def report() -> None:
        while not has_ended.is_set():
            with contextlib.suppress(OSError):  # the build itself reports a full disk
                uml_modules.report_progress(build.percent())
            has_ended.wait(1)

    thread = threading.Thread(target=report)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


@contextlib.contextmanager
def _work_directory() -> Iterator[Path]:
    """Yield an empty directory. Beside the result, the next build removes a killed one's."""
    for leftover in uml_modules.BUILDS.glob(".*"):
        shutil.rmtree(leftover, ignore_errors=True)
    # The kernel's Makefile refuses a path with spaces or colons.
    is_usable = re.fullmatch(r"[\w./+-]+", str(uml_modules.BUILDS))
    parent = uml_modules.BUILDS if is_usable else None
    with tempfile.TemporaryDirectory(dir=parent, prefix=".", ignore_cleanup_errors=True) as work:
        require_free_space("build the modules", Path(work))
        yield Path(work)


def build_modules() -> None:
    """Build the modules, unless they exist. Raises LabkitError or OSError."""
    tree = uml_modules.module_tree()
    if tree is None:
        raise Unsupported(f"Debian's User-Mode Linux is not installed: {installation_advice()}")
    uml_modules.BUILDS.mkdir(parents=True, exist_ok=True)
    with open(uml_modules.BUILDS / "lock", "w") as lock:
        lock_file(lock)
        uml_modules.FAILURE.unlink(missing_ok=True)
        try:
            if uml_modules.are_missing():
                with _work_directory() as work:
                    build = _Build(work)
                    with _reporting_progress(build):
                        build.run(tree)
        except (LabkitError, OSError) as error:
            with contextlib.suppress(OSError):
                uml_modules.FAILURE.write_text(str(error), encoding="utf-8")
            raise
        finally:
            uml_modules.PROGRESS.unlink(missing_ok=True)


def main() -> int:
    """Build the modules, and return the exit code."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        build_modules()
    except (LabkitError, OSError) as error:
        print(f"labkit: cannot build the kernel's network modules: {error}", file=sys.stderr)
        print(f"  next: {rebuild_advice()}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    print("labkit: the kernel's network modules are ready")
    return 0


if __name__ == "__main__":
    sys.exit(main())
