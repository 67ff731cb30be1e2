"""The builder's options, from the exporters and the frontend's attributes that a client sends."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.builds import LIMITS, STRING_OPTIONS, source_date_epoch
from labkit.host.image.builder.ports import BuildOptions, ClientSession

_EXPORTER_ATTRIBUTES = {
    # The client itself pushes, through the classic API.
    "moby": {"name", "push", "unpack", "context", "oci-artifact"},
    "local": set(),
    "tar": set(),
}
_CHECK = "frontend.lint"
_CLASSIC_NAMES = {"shm-size": "shmsize", "cgroup-parent": "cgroupparent"}


def build_options(
    request: Message, attributes: Mapping[str, str], session: ClientSession
) -> BuildOptions:
    """Return the options, without the contexts. Raises Unsupported and InvalidParameter."""
    _refuse_unsupported(request, attributes)
    arguments = with_prefix(attributes, "build-arg:")
    names = [exporter.attributes.get("name", "") for exporter in request.exporters]
    no_cache = attributes.get("no-cache")
    return BuildOptions(
        dockerfile=attributes.get("filename") or "Dockerfile",
        tags=[tag for name in names for tag in _split(name)],
        arguments=arguments,
        labels=with_prefix(attributes, "label:"),
        target=attributes.get("target", ""),
        no_cache=no_cache == "",
        no_cache_stages=_split(no_cache or ""),
        pull=attributes.get("image-resolve-mode") == "pull",
        platform=attributes.get("platform", ""),
        cache_from=[source.attributes.get("ref", "") for source in request.cache.imports],
        network=attributes.get("force-network-mode") or "default",
        host_config=_host_config(attributes),
        session=session,
        force_rm=True,
        epoch_s=source_date_epoch(arguments),
        buildkit=True,
        check_only=attributes.get("requestid") == _CHECK,
    )


def with_prefix(attributes: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the attributes whose name begins with `prefix`, without it."""
    names = sorted(name for name in attributes if name.startswith(prefix))
    return {name.removeprefix(prefix): attributes[name] for name in names}


def _split(text: str) -> list[str]:
    return [item for item in text.split(",") if item]


def _refuse_unsupported(request: Message, attributes: Mapping[str, str]) -> None:
    if request.source_policy:
        raise Unsupported("the lab's builder enforces no source policy")
    if (call := attributes.get("requestid", _CHECK)) != _CHECK:
        name = call.removeprefix("frontend.")
        raise Unsupported(f"--call={name} is not supported: use build or check")
    for exporter in request.exporters:
        if exporter.type not in _EXPORTER_ATTRIBUTES:
            raise Unsupported(f'exporter "{exporter.type}" could not be found')
        for name in sorted(exporter.attributes.keys() - _EXPORTER_ATTRIBUTES[exporter.type]):
            raise Unsupported(f"the lab's builder does not support the output attribute {name}")
    for source in request.cache.imports:
        if source.type != "registry":
            raise Unsupported(f"--cache-from type={source.type} is not supported: name an image")
    for destination in request.cache.exports:
        if destination.type != "inline":  # which every image has
            raise Unsupported(
                f"--cache-to type={destination.type} is not supported: only inline is"
            )


def _host_config(attributes: Mapping[str, str]) -> dict[str, Any]:
    values = {_CLASSIC_NAMES.get(name, name): value for name, value in attributes.items()}
    config: dict[str, Any] = {
        key: values[name] for name, key in STRING_OPTIONS.items() if name in values
    }
    try:
        config |= {key: int(values[name]) for name, key in LIMITS.items() if name in values}
        if ulimits := _split(values.get("ulimit", "")):
            config["Ulimits"] = [_ulimit(text) for text in ulimits]
    except ValueError as error:
        raise InvalidParameter(f"invalid resource limit: {error}") from None
    if hosts := _split(values.get("add-hosts", "")):
        config["ExtraHosts"] = [host.replace("=", ":", 1) for host in hosts]
    return config


def _ulimit(text: str) -> dict[str, Any]:
    """Parse `nofile=1024:2048`. Raises ValueError."""
    name, limits = text.split("=")
    soft, hard = limits.split(":")
    return {"Name": name, "Soft": int(soft), "Hard": int(hard)}
