"""The `kubectl create configmap` and `kubectl create secret` commands."""

from __future__ import annotations

import base64
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.text_files import (
    SETTINGS_BYTES_MAX,
    check_size,
    describe_unusual_whitespace,
    read_bytes,
    read_text,
)
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import create_object, required_flag
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS

COMMANDS = (
    Command(
        "create configmap",
        "NAME [--from-literal=K=V] [--from-file=FILE]",
        "Create a ConfigMap from files or values",
        "cmd.create_config:create_configmap",
        spellings=("create cm",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --from-literal list  | Add a key with a literal value, as KEY=VALUE
    --from-file list     | Add the content of a file or directory, as PATH or KEY=FILE
    --from-env-file list | Add a key for each KEY=VALUE line of this file
""",
    ),
    Command(
        "create secret generic",
        "NAME [--from-literal=K=V] [--from-file=FILE]",
        "Create a Secret from files or values",
        "cmd.create_config:create_generic_secret",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --from-literal list  | Add a key with a literal value, as KEY=VALUE
    --from-file list     | Add the content of a file or directory, as PATH or KEY=FILE
    --from-env-file list | Add a key for each KEY=VALUE line of this file
    --type string        | The type of the Secret; Opaque if not set
""",
    ),
    Command(
        "create secret tls",
        "NAME --cert=FILE --key=FILE",
        "Create a Secret from a TLS certificate and key",
        "cmd.create_config:create_tls_secret",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --cert string | The path of the certificate (PEM)
    --key string  | The path of the certificate's private key (PEM)
""",
    ),
    Command(
        "create secret docker-registry",
        "NAME --docker-username=USER --docker-password=PASSWORD",
        "Create a Secret with image registry credentials",
        "cmd.create_config:create_registry_secret",
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --docker-server string   | The registry's address (default "https://index.docker.io/v1/")
    --docker-username string | The user name for the registry
    --docker-password string | The password for the registry
    --docker-email string    | The email address of the registry user
    --from-file list         | Read credentials from a file: .dockerconfigjson=config.json
""",
    ),
)


def _data_sources(call: Call) -> Iterator[tuple[str, bytes]]:
    for text in call.flags["from-literal"]:
        key, equals, value = text.partition("=")
        if not equals or not key:
            raise CommandError(f"error: invalid literal source {text}, expected key=value")
        yield key, value.encode()
    for text in call.flags["from-file"]:
        key, equals, name = text.partition("=")
        path = call.cwd / Path(name if equals else text).expanduser()
        try:
            if path.is_dir() and not equals:
                for file in sorted(path.iterdir()):
                    if file.is_file():
                        yield file.name, read_bytes(file)
            else:
                yield (key if equals else path.name), read_bytes(path)
        except OSError as error:
            raise CommandError(
                f"error: error reading {name or text}: {(error.strerror or '').lower()}"
            ) from None
    for text in call.flags["from-env-file"]:
        for line in read_text(call.cwd / text, text, SETTINGS_BYTES_MAX).split("\n"):
            line = line.lstrip().removesuffix("\r")
            if line and not line.startswith("#"):
                yield _parse_env_line(line, text)


def _parse_env_line(line: str, name: str) -> tuple[str, bytes]:
    """Parse one line of an env file.

    The value is everything after `=`, including quotes and spaces. A name without `=` takes its
    value from kubectl's environment.
    """
    key, equals, value = line.partition("=")
    if not re.fullmatch(r"[-._a-zA-Z][-._a-zA-Z0-9]*", key):
        whitespace_hint = describe_unusual_whitespace(line)
        raise CommandError(
            f'error: "{key}" is not a valid key name: a valid environment variable name must '
            "consist of alphabetic characters, digits, '_', '-', or '.', and must not start with "
            "a digit",
            hint=f"{name}: {whitespace_hint}"
            if whitespace_hint
            else f"{name} takes lines like NAME=value",
        )
    return key, (value if equals else os.getenv(key, "")).encode()


def _collect_data(call: Call) -> dict[str, bytes]:
    data: dict[str, bytes] = {}
    size = 0
    for key, value in _data_sources(call):
        size += len(value)
        check_size(size, f"the data for {call.args[0]}")
        if key in data:
            raise CommandError(
                f'error: cannot add key "{key}", another key by that name already exists'
            )
        data[key] = value
    return data


def create_configmap(call: Call) -> int:
    """Run `kubectl create configmap`."""
    data: JsonDict = {}
    binary: JsonDict = {}
    for key, value in _collect_data(call).items():
        try:
            data[key] = value.decode()
        except UnicodeDecodeError:
            binary[key] = base64.b64encode(value).decode()
    metadata = {"name": call.args[0]}
    config_map: JsonDict = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
    config_map |= ({"data": data} if data else {}) | ({"binaryData": binary} if binary else {})
    create_object(call, config_map, "error: failed to create configmap")
    return 0


def send_secret(call: Call, data: dict[str, bytes], kind: str) -> int:
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    metadata = {"name": call.args[0]}
    value: JsonDict = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
    value |= ({"data": encoded} if encoded else {}) | ({"type": kind} if kind else {})
    create_object(call, value, "error: failed to create secret")
    return 0


def create_generic_secret(call: Call) -> int:
    """Run `kubectl create secret generic`."""
    return send_secret(call, _collect_data(call), call.flags["type"])


def create_tls_secret(call: Call) -> int:
    """Run `kubectl create secret tls`."""
    data = {}
    for key, flag in (("tls.crt", "cert"), ("tls.key", "key")):
        try:
            data[key] = read_bytes(call.cwd / required_flag(call, flag))
        except OSError as error:
            name, reason = call.flags[flag], (error.strerror or "").lower()
            raise CommandError(f"error: Cannot read file {name}, open {name}: {reason}") from None
    return send_secret(call, data, "kubernetes.io/tls")


def create_registry_secret(call: Call) -> int:
    """Run `kubectl create secret docker-registry`."""
    flags = call.flags
    if flags["from-file"]:
        key, equals, name = flags["from-file"][0].partition("=")
        path = call.cwd / (name if equals else key)
        text = read_bytes(path)
    else:
        user, password = (
            required_flag(call, "docker-username"),
            required_flag(call, "docker-password"),
        )
        credentials = {"username": user, "password": password}
        credentials |= {"email": flags["docker-email"]} if flags["docker-email"] else {}
        credentials["auth"] = base64.b64encode(f"{user}:{password}".encode()).decode()
        docker_config = {"auths": {required_flag(call, "docker-server"): credentials}}
        text = json.dumps(docker_config, separators=(",", ":")).encode()
    return send_secret(call, {".dockerconfigjson": text}, "kubernetes.io/dockerconfigjson")
