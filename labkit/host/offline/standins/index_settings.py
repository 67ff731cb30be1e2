"""Configuration files that point containers' package managers at the lab's index.

The user's own settings (--index-url, --registry, variables, project files) take precedence.
"""

from __future__ import annotations

from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index import INDEX
from labkit.host.offline.package_index.pypi_redirect import FOLDER

_HOST = INDEX.partition(":")[0]
_NPM = f"""; The lab's own package index, as for pip. npm, yarn and pnpm read this file.
; Your own --registry or npm_config_registry comes before it.
registry=http://{INDEX}/npm/
update-notifier=false
audit=false
fund=false
; A package-lock.json made here is to hold elsewhere: it does not say where files came from.
omit-lockfile-registry-resolved=true
"""
_YARN = f"""# The lab's own package index, for yarn from version 2 on.
npmRegistryServer: "http://{INDEX}/npm"
unsafeHttpWhitelist: ["{_HOST}"]
enableTelemetry: false
"""


def add_index_settings(root: RootBuilder) -> None:
    """Add the settings for npm, yarn and pnpm, and links to the mounted ones for pip and uv.

    apt and apk are configured separately.
    """
    root.folder(FOLDER)
    root.symlink("etc/xdg/pip/pip.conf", f"{FOLDER}/pip.conf")
    root.symlink("etc/uv/uv.toml", f"{FOLDER}/uv.toml")
    # npm reads etc/npmrc under node's prefix: /usr/local, or /usr for a packaged node.
    for directory in ("etc", "usr/etc", "usr/local/etc"):
        root.text(f"{directory}/npmrc", _NPM)
    root.text("etc/yarnrc.yml", _YARN)
    add_home_settings(root, "root")


def add_home_settings(root: RootBuilder, home: str) -> None:
    """Link the settings into a home directory, the only place that yarn 2+ and pnpm 12+ read."""
    root.symlink(f"{home}/.yarnrc.yml", "/etc/yarnrc.yml")
    root.symlink(f"{home}/.npmrc", "/etc/npmrc")
