"""The `--platform` option for local images, each of which has exactly one platform."""

from __future__ import annotations

import os
import re

from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.image.model import Image

_PART = re.compile(r"[A-Za-z0-9_.-]+\Z")
_OS_AND_ARCH_NAMES = frozenset(
    [
        "aix",
        "android",
        "darwin",
        "dragonfly",
        "freebsd",
        "illumos",
        "ios",
        "js",
        "linux",
        "netbsd",
        "openbsd",
        "plan9",
        "solaris",
        "windows",
        "386",
        "amd64",
        "arm",
        "arm64",
        "armbe",
        "armhf",
        "armel",
        "aarch64",
        "i386",
        "i686",
        "x86_64",
        "x86-64",
        "loong64",
        "mips",
        "mipsle",
        "mips64",
        "mips64le",
        "ppc",
        "ppc64",
        "ppc64le",
        "riscv",
        "riscv64",
        "s390",
        "s390x",
        "sparc",
        "sparc64",
        "wasm",
    ]
)

_ARCHITECTURES = {
    "x86_64": "amd64",
    "aarch64": "arm64",
    "armv7l": "arm",
    "i686": "386",
    "riscv64": "riscv64",
    "ppc64le": "ppc64le",
    "s390x": "s390x",
}


def architecture() -> str:
    """Return the host's architecture by its Go name, as image configs use it."""
    machine = os.uname().machine
    return _ARCHITECTURES.get(machine, machine)


def check_platform(text: str) -> str:
    """Validate and return a platform specifier; a single word must be a known OS or architecture.

    Raises InvalidParameter with containerd's message.
    """
    parts = text.split("/")
    if text and (len(parts) > 3 or not all(_PART.match(part) for part in parts)):
        raise InvalidParameter(f'"{text}": cannot parse platform specifier: invalid argument')
    if text and len(parts) == 1 and text.lower() not in _OS_AND_ARCH_NAMES:
        raise InvalidParameter(
            f'"{text}": unknown operating system or architecture: invalid argument',
            hint="write it as linux/amd64 or linux/arm64",
        )
    return text


def require_platform(image: Image, reference: str, wanted: str) -> Image:
    """Return `image` if it matches the platform `wanted` (`linux/arm64/v8`, `arm64` or empty)."""
    if not wanted:
        return image
    os_name, _, rest = wanted.partition("/")
    arch = rest.partition("/")[0]
    if not arch and os_name not in ("linux", "windows", "darwin"):
        os_name, arch = "linux", os_name
    image_arch = str(image.config.get("architecture") or "")
    if os_name != "linux" or (arch and image_arch and arch != image_arch):
        raise NotFound(
            f"image with reference {reference} was found but its platform "
            f"(linux/{image_arch}) does "
            f"not match the specified platform ({wanted})",
            hint=f"this machine runs linux/{architecture()} images",
        )
    return image
