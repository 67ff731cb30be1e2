"""Docker's container Config: the process settings that an image can also provide.

The fields are those of the ContainerConfig schema of Docker Engine API v1.50. `merge_with_image`
combines a request with its image's configuration by Docker's rules.
"""

# ruff: noqa: RUF009 - wire() declares a field, as dataclasses.field does

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.go_json import (
    BOOL,
    INT,
    INT64,
    SET,
    STRING,
    STRSLICE,
    changed,
    list_of,
    map_of,
    optional,
    read,
    struct,
    wire,
)


@dataclass(frozen=True)
class Healthcheck:
    """HEALTHCHECK: `test` is empty (inherit), ["NONE"], ["CMD", …] or ["CMD-SHELL", text].

    Durations are nanoseconds, 0 inherits the default (30 s, 30 s, 0 s, 5 s); retries 0 is 3.
    """

    test: tuple[str, ...] | None = wire("Test", STRSLICE, None, omitempty=True)
    interval_ns: int = wire("Interval", INT64, 0, omitempty=True)
    timeout_ns: int = wire("Timeout", INT64, 0, omitempty=True)
    start_period_ns: int = wire("StartPeriod", INT64, 0, omitempty=True)
    start_interval_ns: int = wire("StartInterval", INT64, 0, omitempty=True)
    retries: int = wire("Retries", INT, 0, omitempty=True)


@dataclass(frozen=True)
class ContainerConfig:
    """The host-independent part of a container's configuration."""

    hostname: str = wire("Hostname", STRING, "")
    domainname: str = wire("Domainname", STRING, "")
    user: str = wire("User", STRING, "")
    attach_stdin: bool = wire("AttachStdin", BOOL, False)
    attach_stdout: bool = wire("AttachStdout", BOOL, False)
    attach_stderr: bool = wire("AttachStderr", BOOL, False)
    exposed_ports: tuple[str, ...] | None = wire("ExposedPorts", SET, None, omitempty=True)
    tty: bool = wire("Tty", BOOL, False)
    open_stdin: bool = wire("OpenStdin", BOOL, False)
    stdin_once: bool = wire("StdinOnce", BOOL, False)
    env: tuple[str, ...] | None = wire("Env", list_of(STRING))
    cmd: tuple[str, ...] | None = wire("Cmd", STRSLICE)
    healthcheck: Healthcheck | None = wire("Healthcheck", struct(Healthcheck), omitempty=True)
    args_escaped: bool = wire("ArgsEscaped", BOOL, False, omitempty=True)
    image: str = wire("Image", STRING, "")
    volumes: tuple[str, ...] | None = wire("Volumes", SET)
    working_dir: str = wire("WorkingDir", STRING, "")
    entrypoint: tuple[str, ...] | None = wire("Entrypoint", STRSLICE)
    network_disabled: bool = wire("NetworkDisabled", BOOL, False, omitempty=True)
    mac_address: str = wire("MacAddress", STRING, "", omitempty=True)
    on_build: tuple[str, ...] | None = wire("OnBuild", list_of(STRING))
    labels: dict[str, str] | None = wire("Labels", map_of(STRING))
    stop_signal: str = wire("StopSignal", STRING, "", omitempty=True)
    stop_timeout: int | None = wire("StopTimeout", optional(INT), omitempty=True)
    shell: tuple[str, ...] | None = wire("Shell", STRSLICE, omitempty=True)


def image_config(config: Mapping[str, Any]) -> ContainerConfig:
    """Return the ContainerConfig of an OCI image config, given whole or as its `config` member."""
    inner = config.get("config", config)
    return read(ContainerConfig, inner or {}, name="ImageConfig")


def _merged_env(
    requested: tuple[str, ...] | None, image: tuple[str, ...] | None
) -> tuple[str, ...] | None:
    """Return the request's variables, followed by the image's that the request does not set."""
    if not requested:
        return image
    names = {entry.partition("=")[0] for entry in requested}
    extra = tuple(entry for entry in image or () if entry.partition("=")[0] not in names)
    return requested + extra


def _merged_health(requested: Healthcheck | None, image: Healthcheck | None) -> Healthcheck | None:
    """Return the requested health check with each unset field taken from the image."""
    if requested is None or image is None:
        return requested or image
    return Healthcheck(
        test=requested.test or image.test,
        interval_ns=requested.interval_ns or image.interval_ns,
        timeout_ns=requested.timeout_ns or image.timeout_ns,
        start_period_ns=requested.start_period_ns or image.start_period_ns,
        start_interval_ns=requested.start_interval_ns or image.start_interval_ns,
        retries=requested.retries or image.retries,
    )


def _absolute_volumes(volumes: tuple[str, ...] | None) -> tuple[str, ...]:
    """Make volume paths absolute: an image's `VOLUME data` is /data, whatever its WORKDIR."""
    return tuple(posixpath.join("/", path) for path in volumes or ())


def merge_with_image(own: ContainerConfig, image: ContainerConfig) -> ContainerConfig:
    """Return the requested Config `own` with unset values filled in from the image.

    An entrypoint in the request discards the image's Cmd, which was written for the image's
    entrypoint; `[""]` clears the image's entrypoint. Labels and ports are merged, and the request
    takes precedence.
    """
    cmd, entrypoint = own.cmd, own.entrypoint
    args_escaped = own.args_escaped
    if not entrypoint:
        if not cmd:
            cmd, args_escaped = image.cmd, image.args_escaped
        if entrypoint is None:
            entrypoint = image.entrypoint
    if entrypoint == ("",):
        entrypoint = None
    labels = {**(image.labels or {}), **(own.labels or {})}
    return changed(
        own,
        user=own.user or image.user,
        exposed_ports=tuple(dict.fromkeys((own.exposed_ports or ()) + (image.exposed_ports or ())))
        or None,
        env=_merged_env(own.env, image.env),
        cmd=cmd,
        entrypoint=entrypoint,
        args_escaped=args_escaped,
        healthcheck=_merged_health(own.healthcheck, image.healthcheck),
        volumes=tuple(dict.fromkeys((own.volumes or ()) + _absolute_volumes(image.volumes)))
        or None,
        working_dir=own.working_dir or image.working_dir,
        labels=labels,
        stop_signal=own.stop_signal or image.stop_signal,
        shell=own.shell or image.shell,
        on_build=own.on_build,
    )


def command_line(config: ContainerConfig) -> tuple[str, ...]:
    """Return Entrypoint and Cmd as one argv. Raises InvalidParameter if both are empty."""
    argv = (config.entrypoint or ()) + (config.cmd or ())
    if not argv:
        raise InvalidParameter("no command specified")
    return argv
