"""The python stand-in, in the official image's layout, with pip."""

from __future__ import annotations

import os
import re
import zipfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.programs import installed_version
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index import INDEX
from labkit.host.offline.standins.buildpack import add_certificates
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, on_alpine, script

_PIP = """#!/usr/local/bin/python3
import sys
from pip._internal.cli.main import main
sys.exit(main())
"""
_PYDOC = """#!/usr/local/bin/python3
import pydoc
pydoc.cli()
"""
_SITE = """# Part of labkit's stand-in for python: Debian's interpreter looks for packages in
# dist-packages, the image of that name has them in site-packages, where Dockerfiles look for them.
import os
import site
import sys

if sys.prefix == sys.base_prefix:
    _HERE = f"{sys.prefix}/lib/python{sys.version_info[0]}.{sys.version_info[1]}"
    sys.path[:] = [
        f"{_HERE}/site-packages" if path == f"{_HERE}/dist-packages" else path for path in sys.path
    ]
    site.getsitepackages = lambda prefixes=None: [f"{_HERE}/site-packages"]

# Two package managers that ask PyPI whatever pip is told: one has a variable for another index, the
# other has none.
os.environ.setdefault("PIPENV_PYPI_MIRROR", "http://@INDEX@/pypi/simple")
if os.path.basename((getattr(sys, "argv", None) or [""])[0]) == "poetry":
    try:
        from poetry.repositories.pypi_repository import PyPiRepository
        PyPiRepository.__init__.__defaults__ = ("http://@INDEX@/pypi/",)
    except (ImportError, AttributeError):
        pass
""".replace("@INDEX@", INDEX)
_SCHEME = re.compile(r"(prefix_scheme = )'posix_local'")
"""Debian's sysconfig installs into PREFIX/local, which is right only if the prefix is /usr."""


def _add_wheel(root: RootBuilder, wheel: Path, directory: str) -> None:
    """Unpack a wheel that has no scripts into a directory, as pip would install it."""
    with zipfile.ZipFile(wheel) as archive:
        for name in sorted(archive.namelist()):
            if not name.endswith("/"):
                root.data(f"{directory}/{name}", archive.read(name))


def _lay_out(root: RootBuilder, packages: Sequence[DebianPackage], minor: str) -> None:
    """Arrange the modules under /usr/local, as in the official image."""
    stdlib = f"usr/local/lib/python{minor}"
    directory = f"{stdlib}/site-packages"
    wheels = next(package.root for package in packages if package.name == "python3-pip-whl")
    # Up to 3.11 the official image includes setuptools, which old projects import.
    names = ("pip", "setuptools") if _has_distutils(minor) else ("pip",)
    for name in names:
        matches = sorted((wheels / "usr/share/python-wheels").glob(f"{name}-*.whl"))
        if matches:
            _add_wheel(root, matches[0], directory)
    for name in ("pip", "pip3", f"pip{minor}"):
        root.text(f"usr/local/bin/{name}", _PIP, 0o755)
    for name in ("pydoc", "pydoc3"):
        root.text(f"usr/local/bin/{name}", _PYDOC, 0o755)
    for name in ("python-config", "python3-config", f"python{minor}-config"):
        root.text(f"usr/local/bin/{name}", script("python-config.txt"), 0o755)
    root.symlink(f"{stdlib}/dist-packages", "site-packages")
    root.text(f"{stdlib}/sitecustomize.py", _SITE)
    for name in sorted(root.paths()):
        if name.startswith(f"{stdlib}/_sysconfigdata_"):
            # Rewrite the build-time paths, where C extensions look for the headers.
            text = root.read(name).decode()
            for directory in ("include", "lib"):
                text = text.replace(
                    f"/usr/{directory}/python{minor}", f"/usr/local/{directory}/python{minor}"
                )
            root.text(name, text)
    for name in (f"{stdlib}/sysconfig.py", f"{stdlib}/sysconfig/__init__.py"):
        if name in root:
            root.text(name, _SCHEME.sub(r"\1'posix_prefix'", root.read(name).decode()))


def _has_distutils(minor: str) -> bool:
    return int(minor.partition(".")[2]) < 12


def _python_minor() -> str:
    """Return the version of Debian's own python3, such as `3.11`, ignoring other Pythons."""
    target = os.path.basename(os.path.realpath("/usr/bin/python3"))
    match = re.fullmatch(r"python(3\.\d+)", target)
    if match and installed_version(f"python{match[1]}-minimal") is not None:
        return match[1]
    try:
        release = Path("/etc/debian_version").read_text().partition(".")[0].strip()
    except OSError:
        release = ""
    return {"11": "3.9", "12": "3.11", "13": "3.13"}.get(release, "3.11")


def python_packages() -> tuple[str, ...]:
    """Return the Debian packages of python3, the interpreter first."""
    minor = _python_minor()
    return (
        f"python{minor}-minimal",
        f"libpython{minor}-minimal",
        f"python{minor}",
        f"libpython{minor}-stdlib",
    )


def build_python(variant: str = "") -> StandIn:
    """Build the python stand-in. Raises Unsupported if its packages are unavailable."""
    minor = _python_minor()

    def finish(root: RootBuilder, packages: Sequence[DebianPackage]) -> None:
        for name in ("python", "python3"):
            root.symlink(f"usr/local/bin/{name}", f"python{minor}")
        _lay_out(root, packages, minor)
        add_certificates(root)  # Debian's pip has no CA bundle of its own

    recipe = Recipe(
        "python",
        (
            *python_packages(),
            f"python{minor}-venv",
            "python3-pip-whl",
            "python3-setuptools-whl",
        ),
        "the real CPython",
        {
            "Env": [f"PATH=/usr/local/bin:{PATH[5:]}", "LANG=C.UTF-8"],
            "Cmd": ["python3"],
        },
        ('CMD ["python3"]',),
        versions={"PYTHON_VERSION": f"python{minor}-minimal"},
        # EXTERNALLY-MANAGED makes pip refuse to work outside a virtual environment, and the
        # official image lacks it. Bytecode is regenerated anyway. Headers are kept, but the static
        # library is large and rarely needed.
        left_out=r".*/EXTERNALLY-MANAGED|.*/__pycache__/|/usr/share/(applications|pixmaps)/"
        r"|.*\.a\Z|/usr/src/|/usr/bin/(pygettext|.*-linux-gnu-)",
        main=f"/usr/local/bin/python{minor}",
        # For TLS and for building C extensions, and modules that Debian splits off.
        extras=(
            "ca-certificates",
            f"libpython{minor}-dev",
            *(("python3-distutils",) if _has_distutils(minor) else ()),
        ),
        installed=("adduser",),
        moved={
            f"/usr/bin/python{minor}": f"/usr/local/bin/python{minor}",
            f"/usr/lib/python{minor}/": f"/usr/local/lib/python{minor}/",
            f"/usr/include/python{minor}/": f"/usr/local/include/python{minor}/",
        },
        finish=finish,
    )
    if not variant:
        recipe = replace(recipe, base="buildpack")
    if variant == "alpine":
        # manylinux wheels expect gcc's runtime libraries.
        packages = (*recipe.packages, "libstdc++6", "libgcc-s1", "zlib1g")
        recipe = on_alpine(replace(recipe, packages=packages))
    return build_from_recipe(recipe)
