"""The node stand-in, in the official image's layout, with npm, and up to 24 yarn and corepack."""

from __future__ import annotations

import os
import re
import tarfile
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.host.image.registry.availability import has_route, is_fully_offline
from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index import INDEX
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.index_settings import add_home_settings
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, on_alpine, script

_COREPACK = f"""#!/usr/bin/env node
// Part of labkit's stand-in for node: corepack fetches package managers from the lab's index.
process.env.COREPACK_NPM_REGISTRY ??= "http://{INDEX}/npm";
process.env.COREPACK_ENABLE_DOWNLOAD_PROMPT ??= "0";
// The index checks what it hands out by the hashes of its own registry.
process.env.COREPACK_INTEGRITY_KEYS ??= "0";
require("./lib/corepack.cjs").runMain([%s...process.argv.slice(2)]);
"""
_RESOLVED = "getRequestUrl(registry, pathname) {\n    var resolved = pathname"
_OF_REGISTRY = """.replace(
      // Part of labkit's stand-in: the lab's index has the files of public registries.
      /^https?:\\/\\/registry\\.(?:yarnpkg\\.com|npmjs\\.org)\\//,
      () => (0, (_misc || _load_misc()).addSuffix)(registry, '/')
    )"""
"""A patch for Yarn 1, which uses a lock file's URLs whatever registry is set (npm has an
option).
"""
_BUILTIN = re.compile(rb"/(usr/share/nodejs/[\w./-]+\.js)\0")
_MANAGERS = ("npm", "npx", "pnpm", "pnpx", "yarn", "yarnpkg")
_MODULES = "usr/local/lib/node_modules"
_YARN = "1.22.22"


def _add_modules(root: RootBuilder, top: Path, name: str) -> None:
    # npm updates itself in place, so walk the directory instead of using dpkg's list.
    source = top / "usr/lib/node_modules" / name
    for directory, subdirectories, names in os.walk(source):
        subdirectories[:] = sorted(
            entry for entry in subdirectories if entry not in ("docs", "man")
        )
        for entry in sorted(names):
            path = Path(directory, entry)
            if not path.is_symlink():
                root.copy(path, f"{_MODULES}/{name}/{path.relative_to(source)}")


def _add_builtins(root: RootBuilder, packages: Sequence[DebianPackage]) -> None:
    """Add the scripts that Debian's libnode names and loads at its start, from other packages."""
    tops = [*(package.root for package in packages), Path("/")]
    for library in sorted(path for path in root.paths() if "/libnode.so" in path):
        for path in sorted({name.decode() for name in _BUILTIN.findall(root.read(library))}):
            if source := next((top / path for top in tops if (top / path).is_file()), None):
                root.copy(source.resolve(), path)


def _from_registry(name: str, version: str) -> Path | None:
    """Return an npm package's tarball from the cache or the registry, or None if unavailable."""
    from labkit.host.offline.package_index.node import NodeIndex

    index, file = NodeIndex(), f"{name}-{version}.tgz"
    try:
        tarball = index.find(name, file)
        if tarball is None and has_route() and not is_fully_offline():
            for _ in index.fetch(name, file).pieces:
                pass
            tarball = index.find(name, file)
    except LabkitError:
        return None
    return tarball


def _unpack(root: RootBuilder, tarball: Path, directory: str) -> None:
    """Add the files of an npm tarball, without its top-level directory."""
    with tarfile.open(tarball, "r:gz") as archive:
        for member in archive:
            relative = member.name.partition("/")[2]
            # The tarball is downloaded, so links and paths that could leave `directory` are
            # skipped.
            file = archive.extractfile(member) if member.isfile() and ".." not in relative else None
            if file is not None:
                root.data(f"{directory}/{relative}", file.read(), member.mode & 0o755 | 0o644)


def _add_bundled(root: RootBuilder, top: Path, name: str, version: str) -> None:
    _add_modules(root, top, name)
    if f"{_MODULES}/{name}/package.json" not in root:
        # Debian's nodejs has neither npm nor corepack, and Debian's npm needs 400 packages.
        tarball = _from_registry(name, version)
        if tarball is not None:
            _unpack(root, tarball, f"{_MODULES}/{name}")


def _add_yarn_and_corepack(root: RootBuilder, top: Path) -> None:
    _add_bundled(root, top, "corepack", "0.32.0")
    if f"{_MODULES}/corepack/dist/lib/corepack.cjs" in root:
        root.text(f"{_MODULES}/corepack/dist/corepack.js", _COREPACK % "", 0o755)
        for name in _MANAGERS:
            text = _COREPACK % f'"{name}", '
            root.text(f"{_MODULES}/corepack/dist/{name}.js", text, 0o755)
        root.symlink("usr/local/bin/corepack", "../lib/node_modules/corepack/dist/corepack.js")
    tarball = _from_registry("yarn", _YARN)
    if tarball is not None:
        _unpack(root, tarball, f"opt/yarn-v{_YARN}")
        program = f"opt/yarn-v{_YARN}/lib/cli.js"
        text = root.read(program).decode().replace(_RESOLVED, _RESOLVED + _OF_REGISTRY)
        root.text(program, text)
    for name in ("yarn", "yarnpkg"):
        standalone = f"/opt/yarn-v{_YARN}/bin/{name}"
        via_corepack = f"../lib/node_modules/corepack/dist/{name}.js"
        root.symlink(f"usr/local/bin/{name}", via_corepack if tarball is None else standalone)


def _finish(root: RootBuilder, packages: Sequence[DebianPackage], *, has_yarn: bool) -> None:
    top = next(package.root for package in packages if package.name == "nodejs")
    _add_builtins(root, packages)
    _add_bundled(root, top, "npm", "10.9.2")
    if has_yarn:
        _add_yarn_and_corepack(root, top)
    for name in ("npm", "npx"):
        root.symlink(f"usr/local/bin/{name}", f"../lib/node_modules/npm/bin/{name}-cli.js")
    root.symlink("usr/local/bin/nodejs", "node")
    root.text("usr/local/bin/docker-entrypoint.sh", script("node-entrypoint.sh"), 0o755)
    root.folder("home/node", uid=1000, gid=1000)
    add_home_settings(root, "home/node")


def build_node(variant: str = "") -> StandIn:
    """Build the node stand-in. Raises Unsupported if its package is unavailable."""
    recipe = Recipe(
        "node",
        ("nodejs",),
        "the real Node.js",
        {
            "Env": [PATH],
            "Entrypoint": ["docker-entrypoint.sh"],
            "Cmd": ["node"],
        },
        ('ENTRYPOINT ["docker-entrypoint.sh"]', 'CMD ["node"]'),
        versions={"NODE_VERSION": "nodejs"},
        accounts=(("node", 1000, "/home/node", "/bin/bash"),),
        left_out=r"/usr/include/|/usr/lib/node_modules/|/usr/bin/(npm|npx|corepack|nodejs)\Z",
        main="/usr/local/bin/node",
        installed=("adduser",),
        moved={"/usr/bin/node": "/usr/local/bin/node"},
        finish=partial(_finish, has_yarn=variant.startswith("24.")),
    )
    if "alpine" in variant:
        recipe = on_alpine(recipe, ("node", 1000, "/home/node", "/bin/sh"))
    elif "slim" not in variant:
        recipe = replace(recipe, base="buildpack")
    return build_from_recipe(recipe)
