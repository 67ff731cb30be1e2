"""Loading of a stack's Compose files, and the options that Swarm does not support."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_bytes, read_stream
from labkit.base.types import JsonDict
from labkit.base.variables import ENVIRONMENT
from labkit.commands.compose_file import load
from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.locate import read_source
from labkit.commands.compose_file.model import Project, ProjectOptions
from labkit.commands.compose_file.nodes import Source
from labkit.commands.docker.stack.schema import FORBIDDEN, validate

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


LABEL = "com.docker.stack.namespace"
_PROJECT = "labkit-stack"
"""The placeholder prefix of unnamed objects, which `scoped_name` replaces with the stack's name."""
_DEPRECATED = {
    "container_name": "Setting the container name is not supported.",
    "expose": "Exposing ports is unnecessary - services on the same network can access each "
    "other's containers on any port.",
}
_SUPPORTED = frozenset(
    {
        *("cap_add", "cap_drop", "command", "configs", "credential_spec", "depends_on", "deploy"),
        *("dns", "dns_search", "entrypoint", "environment", "extra_hosts", "healthcheck"),
        *("hostname", "image", "init", "isolation", "labels", "logging", "networks"),
        *("oom_score_adj", "ports", "read_only", "secrets", "stdin_open", "stop_grace_period"),
        *("stop_signal", "sysctls", "tty", "ulimits", "user", "volumes", "working_dir"),
    }
)
"""The keys that `spec` reads, plus `depends_on`, which stacks ignore without a warning."""


def request_of(call: Call) -> ProjectOptions:
    """Return the Compose load request for the flags. Raises if a file is missing or is not a
    stack file.
    """
    files: Sequence[str] = call.flags["compose-file"]
    if not files:
        raise CommandError("Specify a Compose file (with --compose-file)")
    stdin = None
    if "-" in files and call.surface.stdin is not None:
        stdin = read_stream(call.surface.stdin, "stdin", SETTINGS_BYTES_MAX).decode(
            errors="replace"
        )
    missing = next((file for file in files if file != "-" and not (call.cwd / file).exists()), None)
    if missing is not None:
        raise CommandError(f"open {missing}: no such file or directory")
    for file in files:
        is_stdin = file == "-"
        source = (
            Source("(stdin)", stdin or "") if is_stdin else read_source(str(call.cwd / file), file)
        )
        for document in parse(source):
            if isinstance(document.value, dict):  # the loader explains anything else
                validate(document, interpolates=not call.flags.get("skip-interpolation"))
    return ProjectOptions(
        cwd=call.cwd,
        environ=ENVIRONMENT,
        files=files,
        stdin=stdin,
        project_name=_PROJECT,
        env_files=(os.devnull,),  # stacks use only the shell's variables
        nests_variables=False,
        env_file_format="raw",
    )


def read(call: Call) -> Project:
    """Load and merge the files, warning about options that Swarm ignores. Raises if they are
    invalid.
    """
    project = load(request_of(call))
    for error in project.unread.values():
        raise error
    for warning in project.warnings:
        if "has no effect" not in warning and "`version` is obsolete" not in warning:
            call.surface.err(f"{warning}\n")
    ignored, deprecated = find_ignored_keys(project.services)
    if ignored:
        call.surface.err(f"Ignoring unsupported options: {', '.join(ignored)}\n\n")
    if deprecated:
        lines = "".join(f"{name}: {reason}\n\n" for name, reason in deprecated.items())
        call.surface.err(f"Ignoring deprecated options:\n\n{lines}")
    return project


def find_ignored_keys(services: Mapping[str, JsonDict]) -> tuple[list[str], dict[str, str]]:
    """Return the keys that Swarm ignores, and the deprecated keys with their reasons.

    Raises CommandError for forbidden keys.
    """
    used = sorted({key for service in services.values() for key, value in service.items() if value})
    forbidden = {key: FORBIDDEN[key] for key in used if key in FORBIDDEN}
    if forbidden:
        lines = "\n\n".join(f"{key}: {reason}" for key, reason in forbidden.items())
        raise CommandError(f"Compose file contains unsupported options:\n\n{lines}")
    ignored = [key for key in used if key not in _SUPPORTED and key not in _DEPRECATED
               and not key.startswith("x-")]  # fmt: skip
    return ignored, {key: _DEPRECATED[key] for key in used if key in _DEPRECATED}


def scoped_name(stack: str, entry: JsonDict) -> str:
    """Return an object's explicit name, or else its key prefixed with the stack's name."""
    name = str(entry["name"])
    prefix = f"{_PROJECT}_"
    return f"{stack}_{name.removeprefix(prefix)}" if name.startswith(prefix) else name


def content_of(section: str, key: str, entry: JsonDict) -> bytes:
    """Return the content of a secret or config. Raises CommandError."""
    if entry.get("content") is not None:
        return str(entry["content"]).encode()
    if entry.get("environment"):
        value = os.getenv(entry["environment"])
        if value is None:
            raise CommandError(f"{section}.{key}: variable {entry['environment']} is not set")
        return value.encode()
    try:
        return read_bytes(Path(entry["file"]))
    except OSError as error:
        raise CommandError(f"open {entry['file']}: {(error.strerror or '').lower()}") from None


def as_stack_file(model: JsonDict) -> JsonDict:
    """Convert a rendered project in place to a stack file, which `stack deploy` can read again."""
    del model["name"]
    for section in ("networks", "volumes", "secrets", "configs"):
        for entry in model.get(section, {}).values():
            if str(entry.get("name")).startswith(f"{_PROJECT}_"):
                del entry["name"]
    for service in model["services"].values():
        _convert_service(service)
    if model.get("networks", {}).get("default") == {}:
        del model["networks"]["default"]
    return {key: value for key, value in model.items() if value != {}}


def _convert_service(service: JsonDict) -> None:
    if service.get("networks") == {"default": None}:
        del service["networks"]
    if "depends_on" in service:
        service["depends_on"] = list(service["depends_on"])
    if "devices" in service:
        service["devices"] = [":".join(device.values()) for device in service["devices"]]
    for port in service.get("ports", ()):
        port.pop("host_ip", None)
        if str(port.get("published")).isdecimal():
            port["published"] = int(port["published"])
    for mount in service.get("volumes", ()):
        if "size" in mount.get("tmpfs", {}):
            mount["tmpfs"]["size"] = int(mount["tmpfs"]["size"])
    for file in (*service.get("secrets", ()), *service.get("configs", ())):
        if "mode" in file:
            file["mode"] = int(str(file["mode"]), 8)
    for amounts in service.get("deploy", {}).get("resources", {}).values():
        if "cpus" in amounts:
            amounts["cpus"] = str(amounts["cpus"])
