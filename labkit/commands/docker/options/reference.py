"""Parsing of image references and platforms given on the command line."""

from __future__ import annotations

import json
import re

from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.go.strconv import go_quote


def parse_image_name(text: str) -> Reference:
    """Parse an image reference. Raises CommandError with the Docker CLI's message."""
    try:
        return parse(text)
    except InvalidParameter as error:
        raise CommandError(error.message) from None


_PLATFORM_WORDS = frozenset(
    {
        *("linux", "windows", "darwin", "freebsd", "amd64", "arm64", "arm", "386", "i386"),
        *("x86_64", "aarch64", "armhf", "armel", "riscv64", "ppc64le", "s390x", "mips64le"),
        *("loong64", "wasm", "js", "android", "netbsd", "openbsd", "solaris", "plan9", "aix"),
    }
)


def check_platform(text: str) -> None:
    """Raise CommandError with the Docker CLI's message unless `text` is OS[/ARCH[/VARIANT]]."""
    problem = f"error parsing specified platform: {go_quote(text)}"
    parts = text.split("/")
    for component in parts:
        if not re.fullmatch(r"[A-Za-z0-9_.-]+(\([A-Za-z0-9_.-]+\))?", component):
            raise CommandError(
                f"error parsing specified platform: {go_quote(component)} is an invalid "
                "component of "
                f"{go_quote(text)}: platform specifier component must match "
                '"^[A-Za-z0-9_.-]+$": invalid argument'
            )
    if len(parts) > 3:
        raise CommandError(f"{problem}: cannot parse platform specifier: invalid argument")
    if len(parts) == 1 and text.lower() not in _PLATFORM_WORDS:
        raise CommandError(f"{problem}: unknown operating system or architecture: invalid argument")


def platform_query(platform: str, parameter: str = "platform") -> dict[str, str]:
    """Return the query parameter for `--platform linux/arm64`: an OCI platform in JSON."""
    if not platform:
        return {}
    parts = platform.split("/", 2) if "/" in platform else ["linux", platform]
    fields = dict(zip(("os", "architecture", "variant"), parts, strict=False))
    return {parameter: json.dumps(fields)}
