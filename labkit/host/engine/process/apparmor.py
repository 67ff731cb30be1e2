"""Selection of a container's AppArmor profile: a named one, the lab's default, or none.

As in Docker, a container that names no profile gets the default one, and a privileged container
gets none. A named profile is rejected in a rootless lab or if the kernel lacks AppArmor.
"""

from __future__ import annotations

import threading

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.isolation import apparmor

_UNCONFINED = "unconfined"
_DOCKER_DEFAULT = "docker-default"


class AppArmorProfiles:
    """The AppArmor profiles of one lab. `instance` names the default, which all its hosts share."""

    def __init__(self, instance: str, *, rootful: bool) -> None:
        self.is_enabled = rootful and apparmor.can_load_profiles()
        self._default_profile = f"labkit-{instance}"
        self._lock = threading.Lock()

    def check(self, host: HostConfig) -> None:
        """Raise InvalidParameter if the requested profile cannot be applied."""
        requested = _requested_profile(host)
        if requested not in ("", _UNCONFINED) and not self.is_enabled:
            raise InvalidParameter(
                f'cannot apply AppArmor profile "{requested}": this lab has no AppArmor',
                hint="AppArmor needs a lab started by root and a kernel with Y in "
                "/sys/module/apparmor/parameters/enabled; seccomp and capabilities work without it",
            )

    def name_of(self, host: HostConfig) -> str:
        """Return the profile name that `docker inspect` shows, or "" without AppArmor."""
        if not self.is_enabled:
            return ""
        requested = _requested_profile(host)
        if requested and requested != _DOCKER_DEFAULT:
            return requested
        if requested == _DOCKER_DEFAULT and _DOCKER_DEFAULT in apparmor.loaded_profiles():
            return requested
        return _UNCONFINED if host.privileged and not requested else self._default_profile

    def ensure_loaded(self, host: HostConfig) -> str:
        """Return the profile to start with, loading the default if needed; "" for none.
        Blocking.
        """
        name = self.name_of(host)
        if name in ("", _UNCONFINED):
            return ""
        if name != self._default_profile:
            return name
        with self._lock:
            return apparmor.default_profile(name)

    def teardown(self) -> None:
        """Unload the lab's default profile, once no container is running. Blocking."""
        if self.is_enabled:
            apparmor.remove_profile(self._default_profile)


def _requested_profile(host: HostConfig) -> str:
    """Return the value of the last `--security-opt apparmor=…` option."""
    profile = ""
    for option in host.security_opt or ():
        key, _, value = option.replace(":", "=", 1).partition("=")
        if key == "apparmor":
            profile = value
    return profile
