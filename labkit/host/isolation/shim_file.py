"""The locations of the C core's static executables."""

from __future__ import annotations

import os
from importlib import resources
from importlib.util import find_spec
from pathlib import Path

from labkit.base.errors import Unsupported


def built_program(name: str) -> Path | None:
    """Return the path of a program of the C core, or None if it is not built."""
    directories = [Path(str(resources.files("labkit.host.isolation")))]
    # An editable install keeps the programs beside the extension module, away from the sources.
    core = find_spec("labkit.host.isolation._core")
    if core is not None and core.origin is not None:
        directories.append(Path(core.origin).parent)
    paths = (directory / "bin" / name for directory in directories)
    return next((path for path in paths if path.exists()), None)


def shim_path() -> Path:
    """Return the path of the static labkit-shim executable, or LABKIT_SHIM if it is set.

    Raises Unsupported if it has not been built.
    """
    override = os.getenv("LABKIT_SHIM")
    if override:
        return Path(override)
    return _require_program("labkit-shim")


def installed_userns_path(uid: int) -> Path:
    """Return where `labkit setup` installs a user's copy of labkit-userns."""
    return Path(f"/usr/local/libexec/labkit/userns-{uid}")


def userns_path() -> Path:
    """Return the program that creates user namespaces. Raises Unsupported if it is not built.

    An installed copy is preferred, because AppArmor grants the right only to that path.
    """
    installed = installed_userns_path(os.getuid())
    return installed if os.access(installed, os.X_OK) else _require_program("labkit-userns")


def _require_program(name: str) -> Path:
    path = built_program(name)
    if path is None:
        raise Unsupported(
            f"labkit's native core is not built: {name} is missing",
            hint="run `make lab`, or `pip install .` in the source directory",
        )
    return path
