"""The files that Docker puts into every container: /etc/hosts, /etc/hostname, /etc/resolv.conf.

They are stored in the container's directory and bind-mounted, so the engine can rewrite them while
the container runs. Their mount points, and `/.dockerenv`, come from the snapshotter's init layer,
so `docker diff` does not report them as changes.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labkit.base.lab.package_index import CACHE_PACKAGES_LABEL, PUBLIC_SERVERS
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.isolation.spec import Mount
from labkit.host.offline.package_index import pypi_redirect

FILE_TARGETS = {
    "resolv.conf": "/etc/resolv.conf",
    "hostname": "/etc/hostname",
    "hosts": "/etc/hosts",
}

_RESOLV_CONF_BYTES_MAX = 1 << 16
_HOSTS = """127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::\tip6-localnet
ff00::\tip6-mcastprefix
ff02::1\tip6-allnodes
ff02::2\tip6-allrouters
"""


@dataclass(frozen=True, slots=True)
class NetworkView:
    """The network-dependent contents of a container's hosts and resolv.conf files."""

    addresses: tuple[str, ...] = ()
    """The container's own addresses, each with a line in /etc/hosts."""
    links: tuple[tuple[str, str], ...] = ()
    """Address and names of linked containers."""
    host_gateway: str = ""
    """The address that `--add-host name:host-gateway` resolves to."""
    has_resolver: bool = False
    """True if the embedded DNS server listens on 127.0.0.11 in the container."""
    resolvers: tuple[str, ...] = ()
    """Name servers to use instead of the machine's, if those are unreachable."""
    is_lesson: bool = False
    """True to leave out the machine's search domains and options, which would change a lesson's
    results: with a search domain, BusyBox's nslookup never tries the bare name."""


def write_host_files(
    folder: Path, config: ContainerConfig, host: HostConfig, view: NetworkView | None = None
) -> None:
    """Write a container's three files. Call it again whenever its networks change.

    The files are rewritten in place, because a bind mount would not show a replaced file.
    """
    view = view or NetworkView()
    hosts = _HOSTS
    if host.network_mode == "host":
        with contextlib.suppress(OSError):
            hosts = Path("/etc/hosts").read_text(encoding="utf-8", errors="replace")
    for entry in host.extra_hosts or ():
        name, _, address = entry.partition(":")
        address = view.host_gateway if address == "host-gateway" else address
        if address:
            hosts += f"{address.strip('[]')}\t{name}\n"
    own_names = {extra_host.partition(":")[0] for extra_host in host.extra_hosts or ()}
    if CACHE_PACKAGES_LABEL in (config.labels or ()):
        hosts += pypi_redirect.host_line(own_names, PUBLIC_SERVERS)
    elif pypi_redirect.uses_package_index(config.labels):
        hosts += pypi_redirect.host_line(own_names)
    for address, names in view.links:
        hosts += f"{address}\t{names}\n"
    fqdn = f"{config.hostname}.{config.domainname} " if config.domainname else ""
    for address in view.addresses:
        hosts += f"{address}\t{fqdn}{config.hostname}\n"
    _write(folder / "hosts", hosts)
    name = config.hostname + (f".{config.domainname}" if config.domainname else "")
    _write(folder / "hostname", f"{name}\n")
    _write(folder / "resolv.conf", _resolv_conf(host, view))


def replace_resolvers(folder: Path, old: Sequence[str], new: Sequence[str]) -> None:
    """Change the name servers in a container's resolv.conf, unless it has others than `old`."""
    path = folder / "resolv.conf"
    with contextlib.suppress(OSError, UnicodeError):
        if path.stat().st_size > _RESOLV_CONF_BYTES_MAX:  # the container can write to it
            return
        lines = path.read_text(encoding="utf-8").splitlines()
        current = [line for line in lines if line.startswith("nameserver")]
        if current == [f"nameserver {server}" for server in old]:
            lines = [line for line in lines if line not in current]
            lines += [f"nameserver {server}" for server in new]
            _write(path, "\n".join(lines) + "\n")


def _resolv_conf(host: HostConfig, view: NetworkView) -> str:
    lines: list[str] = []
    with contextlib.suppress(OSError):
        lines = Path("/etc/resolv.conf").read_text(encoding="utf-8", errors="replace").splitlines()
    directives = [line.split() for line in lines]
    servers = list(host.dns or ()) or list(view.resolvers) or [
        fields[1] for fields in directives if len(fields) > 1 and fields[0] == "nameserver"
    ]  # fmt: skip
    if view.is_lesson:
        directives = []
    search = list(host.dns_search or ()) or _last_directive(directives, "search")
    options = list(host.dns_options or ()) or _last_directive(directives, "options")
    text = "# Written by labkit for this container's networks.\n\n"
    if view.has_resolver:
        has_ndots = any(option.startswith("ndots:") for option in options)
        text += "nameserver 127.0.0.11\n"
        # As Docker does: with ndots:0, a bare container name is tried before the search domains.
        options = options if has_ndots else [*options, "ndots:0"]
    else:
        text += "".join(f"nameserver {server}\n" for server in servers)
    # `--dns-search .` is Docker's way to ask for no search domain.
    if search and search != ["."]:
        text += "search " + " ".join(search) + "\n"
    if options:
        text += "options " + " ".join(options) + "\n"
    if view.has_resolver:
        upstreams = " ".join(f"host({server})" for server in servers)
        text += f"\n# 127.0.0.11 asks further: [{upstreams}]\n"
    return text


def _last_directive(lines: list[list[str]], keyword: str) -> list[str]:
    """Return the values of the last line that starts with `keyword` (resolv.conf(5))."""
    matches = [line[1:] for line in lines if line[:1] == [keyword]]
    return matches[-1] if matches else []


def _write(path: Path, text: str) -> None:
    """Rewrite a file in place, with plain system calls because each start does this six times.

    The file is never truncated to zero first: ext4 would then flush it on close, which blocks the
    whole engine for milliseconds.
    """
    data = text.encode()
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
    try:
        os.fchmod(file, 0o644)  # regardless of the daemon's umask
        if os.read(file, len(data) + 1) == data:
            return
        written = 0
        while written < len(data):
            written += os.pwrite(file, data[written:], written)
        os.ftruncate(file, len(data))
    finally:
        os.close(file)


def file_mounts(folder: Path, taken: set[str]) -> list[Mount]:
    """Return bind mounts for the three files, except at targets that the user has mounted."""
    return [
        Mount("bind", target, source=str(folder / name), create="file", mapped=True)
        for name, target in FILE_TARGETS.items()
        if target not in taken
    ]
