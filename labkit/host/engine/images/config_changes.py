"""The `--change` option of commit and import: Dockerfile instructions applied to a Config.

The allowed instructions are Docker's (builder/dockerfile, validCommitCommands).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.host.image.builder import image_config as words
from labkit.host.image.builder.dockerfile import instructions as kinds
from labkit.host.image.builder.dockerfile.expand import expand, expand_words
from labkit.host.image.builder.dockerfile.lexer import DockerfileError
from labkit.host.image.builder.dockerfile.parser import parse_trigger

_ALLOWED_TEXT = "cmd entrypoint healthcheck env expose label onbuild stopsignal user volume workdir"
_ALLOWED = frozenset(_ALLOWED_TEXT.split())


def with_changes(config: Mapping[str, Any], changes: Sequence[str]) -> JsonDict:
    """Return Docker's Config object with `changes` applied; each may have several lines.

    Raises InvalidParameter with Docker's message for an instruction that is not allowed.
    """
    updated: JsonDict = dict(config)
    has_cmd = False
    for text in changes:
        for line in text.replace("\\\n", " ").splitlines():
            if not line.strip() or line.lstrip().startswith("#"):
                continue
            instruction = line.split(maxsplit=1)[0]
            if instruction.lower() not in _ALLOWED:
                raise InvalidParameter(f"{instruction} is not a valid change command")
            try:
                step = parse_trigger(line)
            except DockerfileError as error:  # there is no Dockerfile, and so no line to name
                raise InvalidParameter(error.reason, hint=error.hint) from None
            updated = _apply_instruction(updated, step)
            has_cmd = has_cmd or isinstance(step, kinds.Cmd)
            if isinstance(step, kinds.Entrypoint) and updated["Entrypoint"] and not has_cmd:
                # The container's command belongs to its previous entrypoint.
                updated.pop("Cmd", None)
    return updated


def _apply_instruction(config: JsonDict, step: kinds.Instruction) -> JsonDict:
    variables = words.environment_of(config)
    match step:
        case kinds.Cmd(command=command):
            return {**config, "Cmd": words.command_argv(config, command)}
        case kinds.Entrypoint(command=command):
            return {**config, "Entrypoint": words.command_argv(config, command)}
        case kinds.Env(pairs=pairs):
            values = {expand(key, variables): expand(value, variables) for key, value in pairs}
            return words.set_environment(config, values)
        case kinds.Label(pairs=pairs):
            values = {expand(key, variables): expand(value, variables) for key, value in pairs}
            return {**config, "Labels": {**(config.get("Labels") or {}), **values}}
        case kinds.Expose(ports=ports):
            texts = [port_spec for port in ports for port_spec in expand_words(port, variables)]
            return _add_keys(config, "ExposedPorts", words.parse_exposed_ports(texts))
        case kinds.Volume(paths=paths):
            return _add_keys(config, "Volumes", [expand(path, variables) for path in paths])
        case kinds.User(user=user):
            return {**config, "User": expand(user, variables)}
        case kinds.Workdir(path=path):
            return {**config, "WorkingDir": words.workdir(config, expand(path, variables))}
        case kinds.StopSignal(signal=signal):
            return {**config, "StopSignal": expand(signal, variables)}
        case kinds.OnBuild(trigger=trigger):
            return {**config, "OnBuild": [*(config.get("OnBuild") or []), trigger]}
        case kinds.Healthcheck():
            return {**config, "Healthcheck": words.healthcheck_config(step)[0]}
    return config


def _add_keys(config: JsonDict, key: str, names: Sequence[str]) -> JsonDict:
    return {**config, key: {**(config.get(key) or {}), **{name: {} for name in names}}}
