"""The user and groups of a container, from its securityContext and its image."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.base.types import Json
from labkit.daemon.kube.kubelet.container_config import RunAs, format_container, security_setting
from labkit.host.engine.process.users import resolve_user
from labkit.host.engine.storage.root_files import RootFiles


def run_as(pod: Json, container: Json, image_user: str, image_files: RootFiles) -> RunAs:
    """Return the identity that the kubelet and containerd choose. Raises InvalidParameter."""
    uid, gid = (security_setting(pod, container, name) for name in ("runAsUser", "runAsGroup"))
    user, _, group = (image_user if uid is None else str(uid)).partition(":")
    if security_setting(pod, container, "runAsNonRoot"):
        _check_non_root(uid, user, format_container(pod, container))
    group = group if gid is None else str(gid)
    security = pod["spec"].get("securityContext") or {}
    groups = [security.get("fsGroup"), *(security.get("supplementalGroups") or ())]
    # Docker adds the user's groups from the image exactly if no primary group is given.
    if security.get("supplementalGroupsPolicy") == "Strict":
        group = group or str(resolve_user(image_files, user).gid)
    elif group:
        groups += resolve_user(image_files, user).groups
    name = f"{user or 0}:{group}" if group else user
    return RunAs(name, [str(number) for number in groups if number is not None])


def _check_non_root(run_as_user: int | None, user: str, location: str) -> None:
    if run_as_user == 0:
        raise InvalidParameter(f"container's runAsUser breaks non-root policy ({location})")
    # No user, "0" and "00" all mean root.
    if not user.strip("0"):
        raise InvalidParameter(
            f"container has runAsNonRoot and image will run as root ({location})"
        )
    if not (user.isascii() and user.isdecimal()):
        raise InvalidParameter(
            f"container has runAsNonRoot and image has non-numeric user ({user}), "
            f"cannot verify user is non-root ({location})"
        )
