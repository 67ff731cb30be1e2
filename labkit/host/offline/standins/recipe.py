"""Stand-ins made of a layer of Debian packages on a base stand-in, such as the real servers.

The packages' files are copied except manuals, translations and boot-time files. The libraries that
their programs need come from the packages that apt downloaded, or else from the host.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache
from importlib.resources import files
from pathlib import Path
from typing import Any

from labkit.base.errors import Unsupported
from labkit.host.offline.host_files.apt_packages import DebianPackage, obtain_packages
from labkit.host.offline.host_files.elf import library_closure, read_program
from labkit.host.offline.host_files.programs import (
    PackageSource,
    installed_version,
    packages_changed_ns,
    usr_merged_path,
)
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.accounts import ALPINE, Account, add_accounts
from labkit.host.offline.standins.alpine import build_alpine
from labkit.host.offline.standins.buildpack import build_buildpack
from labkit.host.offline.standins.common import StandIn
from labkit.host.offline.standins.debian import add_installed, build_debian
from labkit.host.offline.standins.debian_config import add_debian_accounts

_LEFT_OUT = re.compile(
    r"/usr/share/(doc|man|locale|lintian|info|bug|apport|doc-base|bash-completion|upstart)/"
    r"|/(usr/)?lib/(systemd|tmpfiles\.d|sysusers\.d|udev)/|/etc/(init\.d|cron\.[a-z]+|logrotate\.d"
    r"|default|ufw|apparmor\.d|init|insserv\.conf\.d)/|/var/log/|/run/"
)
_OUTSIDE_USR = {
    "bash": re.compile(r"/usr(/bin/bash)"),
    "libc6": re.compile(r"/usr(/lib(64)?/([^/]+/)?[^/]+)"),
}
"""Files that Debian 13 packs under /usr, but that scripts, programs and the linker name without it.
Alpine's /bin and /lib are not symlinks into /usr.
"""


@dataclass(slots=True)
class Recipe:
    """The definition of a stand-in: its base, packages and configuration."""

    image: str
    packages: tuple[str, ...]
    summary: str
    """A description of the contents, to which the package versions are appended."""
    defaults: dict[str, Any]
    steps: tuple[str, ...]
    base: str = "debian"
    """The base stand-in: `debian`, `buildpack` (with compilers) or `alpine`."""
    variant: str = ""
    """The variant that the tag selects, such as `alpine`."""
    accounts: tuple[Account, ...] = ()
    versions: Mapping[str, str] = field(default_factory=dict)
    """Environment variables to set to a package's version, as variable name to package."""
    left_out: str = ""
    """A regular expression of additional paths to omit."""
    only: Mapping[str, str] = field(default_factory=dict)
    """For packages that are only partly included, a regular expression of the paths to keep."""
    main: str = ""
    """The main program, without which the build fails."""
    extras: tuple[str, ...] = ()
    """Optional packages that the official image also has."""
    installed: tuple[str, ...] = ()
    """Tools that the official image adds to the `debian` base, to be taken from the host."""
    moved: Mapping[str, str] = field(default_factory=dict)
    """Paths of Debian's packages, mapped to those of the official image. Directories end in `/`."""
    finish: Callable[[RootBuilder, Sequence[DebianPackage]], None] = field(
        default=lambda _root, _packages: None
    )


def script(name: str) -> str:
    """Return the text of a file in this package's `files/` directory."""
    return files("labkit.host.offline.standins").joinpath("files", name).read_text()


# The unused argument is part of the cache key: a base is built again when the host's packages
# change.
@lru_cache(maxsize=4)
def _base(name: str, _changed_ns: int) -> StandIn:
    return {"debian": build_debian, "alpine": build_alpine, "buildpack": build_buildpack}[name]()


def _obtain_packages(recipe: Recipe) -> list[DebianPackage]:
    """Return a recipe's packages, with all extras if possible, or else the installed ones."""
    image = f"{recipe.image}-{recipe.variant}".strip("-")
    if recipe.extras:
        with contextlib.suppress(Unsupported):
            return obtain_packages(image, (*recipe.packages, *recipe.extras))
    installed = [name for name in recipe.extras if installed_version(name) is not None]
    return obtain_packages(image, (*recipe.packages, *installed))


def on_alpine(recipe: Recipe, *accounts: Account) -> Recipe:
    """Return the recipe's `alpine` variant, optionally with other account ids."""
    return replace(
        recipe,
        base="alpine",
        variant="alpine",
        accounts=accounts or recipe.accounts,
        # Entrypoints switch to the server's user, which busybox's setpriv cannot do. Packages
        # installed later need the complete C library.
        packages=(*recipe.packages, "util-linux", "libc6"),
        only={
            **recipe.only,
            "util-linux": r"/usr/bin/setpriv\Z",
            "libc6": r"(/usr)?/lib/[^/]+/lib[^/]+\.so\.\d+\Z",
        },
    )


def _upstream(version: str) -> str:
    """Return the upstream part of a Debian version: `1.2.3` for `1:1.2.3+dfsg-4`."""
    return re.split(r"[-+~]", version.rpartition(":")[2])[0]


def build_from_recipe(recipe: Recipe) -> StandIn:
    """Build a stand-in. Raises Unsupported, naming the missing package or library and a fix."""
    packages = _obtain_packages(recipe)
    base = _base(recipe.base, packages_changed_ns())
    root = RootBuilder()
    base_paths = {path for ancestor in base.chain() for path in ancestor.root.paths()}
    if recipe.accounts:
        if recipe.base != "alpine":
            add_debian_accounts(root, recipe.accounts)
        else:
            add_accounts(root, ALPINE, recipe.accounts)
    if recipe.installed and recipe.base == "debian":
        add_installed(root, recipe.installed, base_paths)
    add_packages(recipe, root, packages, base_paths)
    recipe.finish(root, packages)
    versions = {package.name: _upstream(package.version) for package in packages}
    recipe.defaults["Env"] += [f"{key}={versions[name]}" for key, name in recipe.versions.items()]
    sources = [
        PackageSource(package.name, package.version)
        for package in packages
        if package.is_wanted and package.name not in recipe.only
    ]
    source_names = ", ".join(str(source) for source in sources)
    return StandIn(
        root,
        [*base.sources, *sources] if recipe.base == "alpine" else sources,
        f"{recipe.summary}, of {source_names}",
        recipe.defaults,
        recipe.steps,
        base,
        base.lacks,
        base.why,
    )


def add_packages(
    recipe: Recipe, root: RootBuilder, packages: Sequence[DebianPackage], below: set[str]
) -> None:
    """Add the requested packages' files and their libraries, except the paths in `below`.

    Raises Unsupported if the recipe's main program is missing or lacks a library.
    """
    downloaded = [package for package in packages if package.root != Path("/")]
    library_dirs = tuple(
        str(directory)
        for package in downloaded
        for pattern in ("usr/lib/*-linux-*", "lib/*-linux-*", "usr/lib", "lib")
        for directory in sorted(package.root.glob(pattern))
    )
    excluded = re.compile(recipe.left_out) if recipe.left_out else None
    image_path = _path_mapper(recipe)
    programs: list[Path] = []
    for package in packages:
        if not package.is_wanted:
            continue
        included = recipe.only.get(package.name)
        outside_usr = _OUTSIDE_USR.get(package.name) if recipe.base == "alpine" else None
        for path, host_path in package.files():
            if outside_usr and (match := outside_usr.fullmatch(path)):
                path = match[1]
            if _LEFT_OUT.match(path) or (excluded is not None and excluded.match(path)):
                continue
            if included is not None and not re.match(included, path):
                continue
            if not host_path.is_symlink() and read_program(host_path) is not None:
                _, absent = library_closure([host_path], library_dirs)
                if absent:
                    # An optional module can be skipped, but the main program must work.
                    if image_path(path) == recipe.main:
                        raise Unsupported(
                            f"cannot build the {recipe.image} stand-in: {path} needs "
                            f"{', '.join(absent)}, which is not here",
                            hint=f"apt-get install {' '.join(recipe.packages)}",
                        )
                    continue
                programs.append(host_path)
            _add(root, image_path(path), host_path, below)
    libraries, _ = library_closure(programs, library_dirs)
    for library in libraries:
        _add_library(root, library, downloaded, below, image_path, recipe.base != "alpine")
    if recipe.main and recipe.main.strip("/") not in root:
        raise Unsupported(
            f"cannot build the {recipe.image} stand-in: {' '.join(recipe.packages)} has no "
            f"{recipe.main}"
        )


def _path_mapper(recipe: Recipe) -> Callable[[str], str]:
    """Return a function that maps a package's path to its path in the image."""

    def image_path(path: str) -> str:
        for old, new in recipe.moved.items():
            if path == old or (old.endswith("/") and path.startswith(old)):
                return new + path[len(old) :]
        # Debian's /bin and /lib are symlinks into /usr; Alpine's are directories.
        return usr_merged_path(path) if recipe.base != "alpine" else path

    return image_path


def _add(root: RootBuilder, path: str, host_path: Path, base_paths: set[str]) -> None:
    if path in root or path.strip("/") in base_paths:
        return
    if host_path.is_symlink():
        root.symlink(path, os.readlink(host_path))
    else:
        root.copy(host_path, path, mode=host_path.stat().st_mode & 0o755 | 0o444)


def _add_library(
    root: RootBuilder,
    library: Path,
    downloaded: Sequence[DebianPackage],
    base_paths: set[str],
    image_path: Callable[[str], str],
    has_links: bool,
) -> None:
    """Add a library under the name that programs request, as a symlink if it is one on the host."""

    def inside(path: Path) -> str:
        for package in downloaded:
            if path.is_relative_to(package.root):
                return image_path(f"/{path.relative_to(package.root)}")
        return image_path(f"{os.path.realpath(path.parent)}/{path.name}")

    real = Path(os.path.realpath(library))
    target, link_path = inside(real), inside(library)
    if not has_links:
        # Without a merged /usr, put the file at the requested path, unless its package has already
        # put it in /usr/lib, which the loader also searches.
        requested = (
            link_path
            if any(library.is_relative_to(package.root) for package in downloaded)
            else str(library)
        )
        if f"/usr{requested}" not in root:
            _add(root, requested, real, base_paths)
        return
    _add(root, target, real, base_paths)
    if link_path != target and link_path.strip("/") not in base_paths:
        root.symlink(link_path, os.path.relpath(target, os.path.dirname(link_path)))
