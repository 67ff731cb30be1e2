"""A configuration directory of the lab, in which Docker's own client finds the nodes as contexts.

That client reads contexts from one directory only. The lab's directory therefore repeats the user's
settings and links to their plugins and contexts. The user's directory is only read.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.node_contexts import NODE_MARK, node_contexts
from labkit.client.selection import Selection

_MAY_HOLD_SECRETS = ("auths", "proxies", "HttpHeaders")
_LINKED = ("cli-plugins", "*.pem", "contexts/meta/*/meta.json", "contexts/tls/*/docker/*")


def _lab_config_dir(paths: LabPaths) -> Path:
    return paths.home / "docker-config"


def hides_own_config(selection: Selection) -> bool:
    """Return whether the lab's directory would replace a chosen one, or hide logins or proxies."""
    if os.getenv("DOCKER_CONFIG"):
        return selection.engine.config_dir != _lab_config_dir(selection.paths)
    config = selection.engine.load_config()
    return any(config.get(key) for key in _MAY_HOLD_SECRETS)


def write_lab_config(selection: Selection) -> Path:
    """Bring the lab's directory up to date and return it. Raises CommandError."""
    directory = _lab_config_dir(selection.paths)
    try:
        with locked(directory / "config.json"):
            _remove_derived_files(directory)
            if selection.engine.config_dir != directory:
                _inherit(selection.engine.config_dir, directory, selection)
            for name, metadata in node_contexts(selection.paths).items():
                key = hashlib.sha256(name.encode()).hexdigest()
                file = directory / "contexts" / "meta" / key / "meta.json"
                if not file.exists():
                    file.parent.mkdir(parents=True, exist_ok=True)
                    file.with_name(NODE_MARK).touch()
                    replace_file(file, json.dumps(metadata))
    except OSError as error:
        raise CommandError(f"cannot write {directory}: {error.strerror}") from None
    return directory


def _remove_derived_files(directory: Path) -> None:
    """Remove the contexts of earlier nodes, and the links to what the user has removed."""
    for mark in list(directory.glob(f"contexts/meta/*/{NODE_MARK}")):
        shutil.rmtree(mark.parent)
    for path in list(directory.rglob("*")):
        if path.is_symlink() and not path.exists():
            path.unlink()


def _inherit(own: Path, directory: Path, selection: Selection) -> None:
    if not (directory / "config.json").exists():  # later, it may hold the user's changes
        omitted = (*_MAY_HOLD_SECRETS, "currentContext")
        settings = {
            key: value
            for key, value in selection.engine.load_config().items()
            if key not in omitted
        }
        if not shutil.which(f"docker-credential-{settings.get('credsStore')}"):
            settings.pop("credsStore", None)  # Compose would refuse every pull
        replace_file(directory / "config.json", json.dumps(settings))
    for pattern in _LINKED:
        for target in own.glob(pattern):
            link = directory / target.relative_to(own)
            if not os.path.lexists(link):
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(target.absolute())
