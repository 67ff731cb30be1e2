"""The C core builds without a warning with other compilers and distributions' hardening flags."""

from __future__ import annotations

import os
import platform
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from .conftest import ROOT, run

pytestmark = pytest.mark.long

_COMMON = "-O2 -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fstack-protector-strong"
_COMMON += " -fstack-clash-protection -fno-omit-frame-pointer -Wformat -Werror=format-security"
_COMMON += " -fcf-protection" if platform.machine() == "x86_64" else ""
_LINKER = "-Wl,-z,relro -Wl,-z,now -Wl,--as-needed"
# Ubuntu 24.04's gcc has these built in.
UBUNTU = _COMMON
# Fedora's redhat-rpm-config, without its spec files.
FEDORA = f"{_COMMON} -flto=auto -ffat-lto-objects -fexceptions -fasynchronous-unwind-tables -fPIE"
FEDORA += " -Wall -D_GLIBCXX_ASSERTIONS"


def build_core(folder: Path, compiler: str | Path, flags: str) -> None:
    """Build everything with -Werror, and run one of the static programs."""
    variables = {
        "CC": str(compiler),
        "CFLAGS": flags,
        "LDFLAGS": _LINKER,
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    options = ("-DLABKIT_WERROR=ON", f"-DPython_EXECUTABLE={sys.executable}")
    run("cmake", "-S", ROOT / "native", "-B", folder, *options, **variables)
    run("cmake", "--build", folder, "--parallel", "2", **variables)
    assert "Hello" in run(folder / "labkit-hello")


@pytest.mark.parametrize(
    "flags",
    [
        pytest.param(UBUNTU, id="ubuntu"),
        pytest.param(FEDORA, id="fedora", marks=pytest.mark.slow),
    ],
)
def test_the_core_builds_with_hardening_flags(flags: str, tmp_path: Path) -> None:
    build_core(tmp_path, "gcc", flags)


@pytest.mark.slow
@pytest.mark.parametrize("compiler", ["clang", "gcc"])
def test_the_core_builds_with_the_newest_compiler_of_conda_forge(
    compiler: str, conda: Callable[[str], Path], tmp_path: Path
) -> None:
    # Debian's Python keeps pyconfig.h per architecture, outside this compiler's sysroot.
    build_core(tmp_path, conda(compiler) / compiler, f"{UBUNTU} -idirafter /usr/include")
