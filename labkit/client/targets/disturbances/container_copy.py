"""The body that creates a container like an existing one, as Compose does when it recreates it."""

from __future__ import annotations

from labkit.base.types import JsonDict
from labkit.load.compose_subject import is_anonymous

_IMAGE_LABEL = "com.docker.compose.image"
_WHOLE = ("Entrypoint", "Cmd", "WorkingDir", "User", "StopSignal")
_BY_KEY = ("Labels", "ExposedPorts", "Volumes", "Healthcheck")


def definition_of(container: JsonDict, *, keeps_volumes: bool) -> JsonDict:
    """Return the body. `compose up` keeps anonymous volumes, while `down` leaves them behind."""
    short_id, config = container["Id"][:12], dict(container["Config"])
    if config["Hostname"] == short_id:
        del config["Hostname"]
    mounts = {mount["Target"]: mount for mount in container["HostConfig"].get("Mounts") or ()}
    for mount in container.get("Mounts") or ():
        target, volume = mount["Destination"], mount.get("Name", "")
        if is_anonymous(volume) and (keeps_volumes or target in mounts):
            declared = mounts.get(target, {"Type": "volume", "Target": target})
            mounts[target] = {**declared, "Source": volume if keeps_volumes else ""}
    endpoints = {
        network: {
            "Aliases": [alias for alias in endpoint.get("Aliases") or () if alias != short_id],
            **{key: endpoint.get(key) for key in ("IPAMConfig", "Links", "DriverOpts")},
        }
        for network, endpoint in container["NetworkSettings"]["Networks"].items()
    }
    return {
        **config,
        "HostConfig": {**container["HostConfig"], "Mounts": list(mounts.values())},
        "NetworkingConfig": {"EndpointsConfig": endpoints},
    }


def with_image(body: JsonDict, defaults: JsonDict, image: str, image_id: str) -> JsonDict:
    """Return a body with another image, and without the `defaults` that the old one has put in.

    A container's `Config` mixes the two. Copied as it is, version 2 would run version 1's `CMD`.
    """
    result = {**body, "Image": image}
    has_own_entrypoint = body.get("Entrypoint") != defaults.get("Entrypoint")
    for key in _WHOLE:
        # An entrypoint of the container's own gets no CMD from any image.
        if body.get(key) == defaults.get(key) and not (key == "Cmd" and has_own_entrypoint):
            result.pop(key, None)
    for key in _BY_KEY:
        inherited = (defaults.get(key) or {}).items()
        own = dict(item for item in (body.get(key) or {}).items() if item not in inherited)
        result[key] = own or None
    result["Env"] = [
        item for item in body.get("Env") or () if item not in (defaults.get("Env") or ())
    ]
    if _IMAGE_LABEL in (result["Labels"] or ()):
        result["Labels"][_IMAGE_LABEL] = image_id
    return result
