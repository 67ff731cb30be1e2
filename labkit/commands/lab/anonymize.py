"""The removal of personal data from a report that may be published.

Names have no recognizable form, so they are looked up on this machine. Addresses, home directories
and domain names are also masked by their form, because an error can quote those of other machines.
"""

from __future__ import annotations

import ipaddress
import os
import platform
import pwd
import re
import socket
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote

from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import strip_ansi
from labkit.base.variables import ENVIRONMENT
from labkit.commands.lab.report import redact

USER, HOST, DIRECTORY, _ADDRESS = "[user]", "[host]", "[directory]", "[address]"
_IMPERSONAL = ("", "root", "user", "localhost", "/", "/tmp", "/usr", "/var/tmp")  # noqa: S108
_SERVER_SETTINGS = re.compile(r"(?i)\w+_(proxy|mirrors?|registries|channel|index_url)|DOCKER_HOST")
_PUBLIC_HOST = re.compile(
    r"localhost|([\w-]+\.)*(docker\.(io|com)|k8s\.io|kubernetes\.io|pypi\.org|pythonhosted\.org"
    r"|alpinelinux\.org|debian\.org|ubuntu\.com|cluster\.local)"
)
# Windows, which WSL mounts, allows spaces in the name of a home directory.
_HOME = re.compile(r"(?:/mnt/\w/Users/[^/\n:'\"]+|/(?:home|Users)/[^/\s:'\"]+)")
_EMAIL = re.compile(r"(?<![\w.+-])[\w.+-]+@[\w-]+(?:\.[\w-]+)*\.[A-Za-z]{2,}\b")
_URL_HOST = re.compile(r"(?:(?<=://)|(?<=\]@))[A-Za-z][\w.-]*")
# Any two letters may be a country, except for the common extensions of files.
_DOMAIN = re.compile(
    r"(?<![\w.-])(?:[\w-]+\.)+(?:com|org|net|edu|gov|info|dev|cloud|local|localdomain|lan|home|corp"
    r"|internal|intranet|arpa|example|test|(?!py|sh|md|so|gz|db|js|go)[a-z]{2})(?![\w-]|\.\w)"
)
_MAC = re.compile(r"(?i)\b(?:[0-9a-f]{2}:){5}[0-9a-f]{2}\b(?!:\w)")
_IPV6 = re.compile(r"(?i)(?<!\w)(?:[0-9a-f]{0,4}:){2,7}(?:[0-9a-f]{1,4}(?:\.\d+){0,3}|:)(?!\w)")
_IPV4 = re.compile(r"(?<![\d.])\d{1,3}(?:\.\d{1,3}){3}(?!\d)")


class Anonymizer:
    """A mask for the names of the user and the machine, as they are when it is created."""

    def __init__(self, paths: LabPaths) -> None:
        names = dict(identifying_names(paths))
        # A path goes before the user's name in it, and a domain name before its first label.
        self._masks = {name: names[name] for name in sorted(names, key=len, reverse=True)}
        alternatives = "|".join(map(re.escape, self._masks)) or "(?!)"
        self._pattern = re.compile(rf"(?<![^\W_])(?:{alternatives})(?![^\W_])")

    def mask(self, text: str) -> str:
        """Return `text` without credentials, names, home directories and addresses."""
        text = _EMAIL.sub(USER, redact(strip_ansi(text)))
        for pattern in (_URL_HOST, _DOMAIN):
            text = pattern.sub(_mask_host, text)
        text = _MAC.sub(_ADDRESS, text)
        for pattern in (_IPV6, _IPV4):
            text = pattern.sub(_mask_address, text)
        text = _HOME.sub("~", text)
        return self._pattern.sub(lambda match: self._masks[match[0]], text)


def _mask_host(match: re.Match[str]) -> str:
    return match[0] if _PUBLIC_HOST.fullmatch(match[0]) else HOST


def _mask_address(match: re.Match[str]) -> str:
    try:
        address = ipaddress.ip_address(match[0])
    except ValueError:  # such as a time of day
        return match[0]
    is_kernel_version = platform.release().startswith(match[0])  # WSL's have four numbers
    is_harmless = address.is_loopback or address.is_unspecified or is_kernel_version
    return match[0] if is_harmless else _ADDRESS


def identifying_names(paths: LabPaths) -> Iterator[tuple[str, str]]:
    """Return each text that identifies the user or the machine, with its mask."""
    impersonal = set(_IMPERSONAL)
    with suppress(OSError):  # a cloud image's user is `ubuntu`, and the report names the system
        impersonal.add(platform.freedesktop_os_release()["ID"])
    return ((name, mask) for name, mask in _names(paths) if name.lower() not in impersonal)


def _names(paths: LabPaths) -> Iterator[tuple[str, str]]:
    directories = [sys.prefix, tempfile.gettempdir(), str(paths.own.home)]
    with suppress(OSError):  # the current directory was removed
        directories.append(os.getcwd())
    for directory in directories:
        yield directory, DIRECTORY
        yield _HOME.sub("~", directory), DIRECTORY
    home = os.path.expanduser("~")
    yield home, "~"
    yield os.path.realpath(home), "~"
    yield "~", "~"
    yield Path(home).name, USER
    for variable in ("USER", "LOGNAME", "SUDO_USER", "JUPYTERHUB_USER"):
        yield os.getenv(variable, ""), USER
    with suppress(KeyError):  # a container's user may have no entry
        account = pwd.getpwuid(os.getuid())
        yield account.pw_name, USER
        for name in re.findall(r"\w{2,}", account.pw_gecos.partition(",")[0]):
            yield name, USER
    hostname = socket.gethostname()
    for name in (hostname, hostname.partition(".")[0]):
        yield name, HOST
        yield name.lower(), HOST
    for variable in filter(_SERVER_SETTINGS.fullmatch, ENVIRONMENT):
        for url in ENVIRONMENT[variable].split(","):
            yield from _names_in_url(url.strip())


def _names_in_url(url: str) -> Iterator[tuple[str, str]]:
    """Yield a server's name and credentials. The URL may lack its scheme."""
    credentials, _, server = url.split("://", 1)[-1].rpartition("@")
    for credential in credentials.split(":", 1):
        yield credential, "[redacted]"
        yield unquote(credential), "[redacted]"
    host = re.match(r"[A-Za-z][\w.-]*", server)
    if host and not _PUBLIC_HOST.fullmatch(host[0]):
        yield host[0], HOST
