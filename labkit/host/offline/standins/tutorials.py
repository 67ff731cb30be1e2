"""The stand-ins that Kubernetes tutorials need: perl, an echo server and a network toolbox."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.dpkg import installed_closure
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, script
from labkit.host.offline.standins.servers import build_nginx


def build_perl() -> StandIn:
    """Build the perl stand-in, with the standard modules. Raises Unsupported without them."""
    # The names of the packages with the modules hold Perl's version.
    modules = [
        package.name
        for package in installed_closure(["perl"], frozenset())
        if package.name.startswith(("perl-modules", "libperl"))
    ]
    return build_from_recipe(
        Recipe(
            "perl",
            ("perl", *modules),
            "the real Perl",
            {"Env": [PATH], "Cmd": ["perl", "-de0"]},
            ('CMD ["perl" "-de0"]',),
            installed=("adduser", "procps"),
            finish=_patch_bpi,
        )
    )


def _patch_bpi(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
    """Fix `bpi(2000)` under bignum, the example Job of Kubernetes, which crashes in Perl 5.36.

    Tutorials name perl:5.34 for that reason, but the stand-in has this machine's version. There,
    bignum downgrades the iteration's whole numbers to Math::BigInt, whose fields differ.
    """
    for path in root.paths():
        if path.endswith("/Math/BigFloat.pm") and b"VERSION = '1.999830'" in root.read(path):
            guard_digits = b"$n += 8;"
            patched = root.read(path).replace(guard_digits, guard_digits + b" local $downgrade;")
            root.data(path, patched)


def build_echo() -> StandIn:
    """Build a server that answers each request on port 8080 with a description of it."""
    base = build_nginx()
    root = RootBuilder()
    root.text("etc/nginx/conf.d/default.conf", script("nginx-echo.conf"))
    defaults = {**base.defaults, "ExposedPorts": {"8080/tcp": {}}}
    summary = f"{base.summary}, set up to describe each request"
    return StandIn(root, base.sources, summary, defaults, ("EXPOSE 8080/tcp",), base)


def build_toolbox() -> StandIn:
    """Build an image with tools for debugging a network. Raises Unsupported without them."""

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        if "usr/bin/nc.openbsd" in root:  # a package's installation script would link it
            root.symlink("usr/bin/nc", "nc.openbsd")

    return build_from_recipe(
        Recipe(
            "netshoot",
            ("bind9-dnsutils", "bind9-host", "curl", "iproute2"),
            "network tools",
            {"Env": [PATH], "Cmd": ["bash"]},
            ('CMD ["bash"]',),
            main="/usr/bin/dig",
            extras=("iputils-ping", "netcat-openbsd", "tcpdump", "wget"),
            installed=("procps",),
            finish=finish,
        )
    )
