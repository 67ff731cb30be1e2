"""The package sources of the host's pip and npm.

Each program is asked for its configuration, because where it looks depends on its version and
installation. Its usual files are read as well: the program may be missing, and npm refuses to
print a URL that contains a secret. Environment variables take precedence over both.
"""

from __future__ import annotations

import ast
import configparser
import os
import re
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.base.variables import ENVIRONMENT

_PYPI = "https://pypi.org/simple"
_NPM = "https://registry.npmjs.org"
_TIMEOUT_S = 10.0

_Settings = dict[str, str]


@dataclass(frozen=True, slots=True)
class PipSources:
    """pip's package sources. URLs have no trailing slash. `cert` is a CA bundle's path, or ""."""

    indexes: tuple[str, ...] = (_PYPI,)
    links: tuple[str, ...] = ()
    """Directories and pages that list the files of all projects (`--find-links`)."""
    cert: str = ""


@dataclass(frozen=True, slots=True)
class NpmSource:
    """npm's registry URL, and the path of its CA bundle or ""."""

    registry: str = _NPM
    cert: str = ""


class _CachedQuery:
    """A program's settings, kept until the environment or the settings in its usual files change.

    The program takes up to a second to start, and an install makes many requests at once.
    """

    def __init__(self, query: Callable[[Mapping[str, str]], _Settings]) -> None:
        self._query = query
        self._lock = threading.Lock()
        self._inputs: tuple[_Settings, _Settings] | None = None
        self._settings: _Settings = {}

    def get(self, env: Mapping[str, str], from_files: _Settings) -> _Settings:
        inputs = dict(env), from_files
        with self._lock:
            if inputs != self._inputs:
                self._settings, self._inputs = self._query(env), inputs
            return self._settings


def _output(argv: list[str], env: Mapping[str, str]) -> str:
    """Return a program's output, or "" if it is missing or fails."""
    try:
        return subprocess.check_output(
            argv,
            env=env,
            cwd="/",
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            errors="replace",
            timeout=_TIMEOUT_S,
        )
    except (OSError, subprocess.SubprocessError):
        return ""


def _query_pip(env: Mapping[str, str]) -> _Settings:
    listing = _output([sys.executable, "-m", "pip", "config", "list"], env)
    pairs = re.findall(r"""^([\w.-]+)=('.*'|".*")$""", listing, re.MULTILINE)
    return {key: ast.literal_eval(value) for key, value in pairs}


def _query_npm(env: Mapping[str, str]) -> _Settings:
    """Return npm's registry and CA bundle, where they differ from its defaults."""
    argv = ["npm", "config", "get", "registry", "cafile", "--global", "--no-update-notifier"]
    try:
        # Every run writes a log to the cache, and would evict one of the user's.
        with tempfile.TemporaryDirectory() as cache:
            listing = _output([*argv, f"--cache={cache}"], env)
    except OSError:
        return {}
    pairs = re.findall(r"^(registry|cafile)=(.+)$", listing, re.MULTILINE)
    defaults = ("null", f"{_NPM}/")
    # Some versions print a secret as asterisks.
    return {key: value for key, value in pairs if value not in defaults and "***" not in value}


_pip_query = _CachedQuery(_query_pip)
_npm_query = _CachedQuery(_query_npm)


def _pip_files(env: Mapping[str, str]) -> list[Path]:
    if env.get("PIP_CONFIG_FILE") == os.devnull:
        return []
    home = Path(env.get("HOME", "/"))
    shared = [
        Path(directory, "pip/pip.conf")
        for directory in env.get("XDG_CONFIG_DIRS", "/etc/xdg").split(":")
    ]
    user_file = Path(env.get("XDG_CONFIG_HOME") or home / ".config", "pip/pip.conf")
    explicit = [Path(env["PIP_CONFIG_FILE"])] if env.get("PIP_CONFIG_FILE") else []
    return [*shared, Path("/etc/pip.conf"), home / ".pip/pip.conf", user_file,
            Path(sys.prefix, "pip.conf"), *explicit]  # fmt: skip


def _read_pip_files(env: Mapping[str, str]) -> _Settings:
    """Return the settings in pip's usual files, under the names that `pip config list` gives."""
    settings: _Settings = {}
    for path in _pip_files(env):
        parser = configparser.RawConfigParser()
        try:
            parser.read_string(read_text(path))
        except (configparser.Error, OSError, InvalidParameter):
            continue  # pip reports a broken file itself when it is run
        for section in parser.sections():
            for key, value in parser.items(section):
                settings[f"{section}.{key.replace('_', '-').removeprefix('--')}"] = value
    return settings


def pip_sources(env: Mapping[str, str] = ENVIRONMENT) -> PipSources:
    """Return the sources that a plain `pip install` would use on this host. Blocking."""
    from_files = _read_pip_files(env)
    configured = _pip_query.get(env, from_files) or from_files
    settings: _Settings = {}
    for key in ("index-url", "extra-index-url", "find-links", "cert", "no-index"):
        value = env.get(f"PIP_{key.upper().replace('-', '_')}")
        value = value or configured.get(f"install.{key}") or configured.get(f"global.{key}")
        if value:
            settings[key] = value
    offline = settings.get("no-index", "").strip().lower() in ("1", "true", "yes", "on", "t", "y")
    indexes = [settings.get("index-url", _PYPI), *settings.get("extra-index-url", "").split()]
    return PipSources(
        () if offline else tuple(dict.fromkeys(url.strip().rstrip("/") for url in indexes)),
        tuple(settings.get("find-links", "").split()),
        settings.get("cert", "").strip(),
    )


def npm_source(env: Mapping[str, str] = ENVIRONMENT) -> NpmSource:
    """Return the registry that `npm install` would use on this host. Blocking."""
    from_files: _Settings = {}
    home = Path(env.get("HOME", "/"))
    for path in (Path("/etc/npmrc"), Path(env.get("NPM_CONFIG_USERCONFIG") or home / ".npmrc")):
        try:
            text = read_text(path)
        except (OSError, InvalidParameter):
            continue
        from_files.update(
            re.findall(r"^\s*(registry|cafile)\s*=\s*[\"']?([^\s\"']+)", text, re.MULTILINE)
        )
    settings = from_files | _npm_query.get(env, from_files)
    for key in ("registry", "cafile"):
        value = env.get(f"npm_config_{key}") or env.get(f"NPM_CONFIG_{key.upper()}")
        if value:
            settings[key] = value
    return NpmSource(settings.get("registry", _NPM).rstrip("/"), settings.get("cafile", ""))
