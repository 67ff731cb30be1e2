"""Redirection of PyPI's host names to the lab's index, in containers of stand-ins.

A uv lock file has the https URL of each file on PyPI's server, and uv uses it whatever index is
configured. These names therefore resolve to the index in the container's /etc/hosts, and a
directory mounted at run time configures uv and pip to accept the index's certificate for them.
Neither is part of the image: if it runs elsewhere, the names resolve to PyPI and the certificate is
verified.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.package_index import ADDRESS, PYPI_SERVERS
from labkit.host.offline.package_index import INDEX

NAMES = PYPI_SERVERS
FILES = NAMES[1]
SECURE_PORT = 3143
"""The TLS port of the index, to which containers' traffic for its port 443 is redirected."""
FOLDER = "/run/labkit"
"""The mount point of the settings in a container."""
LABEL = "org.labkit.package-index"
"""The label of stand-ins whose package managers read FOLDER. Derived images inherit it."""
_PIP = f"""# The lab's own package index: what its machine would install, or what was kept.
# Your own --index-url or PIP_INDEX_URL comes before it.
[global]
index-url = http://{INDEX}/pypi/simple/
trusted-host = {" ".join((ADDRESS, *NAMES))}
disable-pip-version-check = true
root-user-action = ignore
"""
_UV = f"""# In the lab these names lead to its own package index (see /etc/hosts), whose certificate
# no authority has signed. What a lock file names is checked by its hash.
allow-insecure-host = [{", ".join(f'"{name}"' for name in NAMES)}]
"""


def uses_package_index(labels: Mapping[str, str] | None) -> bool:
    """Return whether containers with these labels are redirected to the index."""
    return labels is not None and LABEL in labels


def host_line(taken: set[str], servers: Sequence[str] = NAMES) -> str:
    """Return the /etc/hosts line, without the names in `taken` that the user has defined."""
    names = " ".join(name for name in servers if name not in taken)
    return f"{ADDRESS}\t{names}\t# the lab's package index\n" if names else ""


def write_settings(folder: Path) -> Path:
    """Write the settings that are mounted at FOLDER, and return `folder`."""
    folder.mkdir(mode=0o755, exist_ok=True)
    folder.chmod(0o755)  # regardless of the daemon's umask
    for name, text in (("pip.conf", _PIP), ("uv.toml", _UV)):
        replace_file(folder / name, text, mode=0o644, durable=False, follow_symlinks=False)
    return folder
