"""`docker build --secret id=ID[,src=FILE|,env=NAME]`, with the syntax of buildx.

Docker's classic builder has no secrets. The lab's engine accepts them in a request header.
"""

from __future__ import annotations

import base64
import csv
import json
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.files.text_files import read_bytes
from labkit.base.variables import ENVIRONMENT

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_BYTES_MAX = 4096
"""The total size limit of a build's secrets, so that they fit into an 8 KB header."""


def secret_header(call: Call) -> dict[str, str]:
    """Read the build's secrets on the client and return their header. Raises CommandError."""
    secrets: dict[str, str] = {}
    size = 0
    for text in call.flags["secret"]:
        name, content = _read_secret(call, text)
        size += len(content)
        secrets[name] = base64.b64encode(content).decode()
    if not secrets:
        return {}
    if not call.client.is_local_lab:
        raise CommandError(
            "--secret works only with the lab's own engine: Docker's classic builder has no secrets"
        )
    if size > _BYTES_MAX:
        raise CommandError(f"build secrets are limited to {_BYTES_MAX} bytes in total, got {size}")
    return {
        "X-Labkit-Build-Secrets": base64.urlsafe_b64encode(json.dumps(secrets).encode()).decode()
    }


def _read_secret(call: Call, text: str) -> tuple[str, bytes]:
    values: dict[str, str] = {}
    for field in next(csv.reader([text]), []):
        key, equals, value = field.partition("=")
        key = {"source": "src"}.get(key.strip().lower(), key.strip().lower())
        if not equals:
            raise CommandError(f"invalid field {field!r} must be a key=value pair")
        if key not in ("id", "src", "env", "type"):
            raise CommandError(f"unexpected key {key!r} in {field!r}")
        values[key] = value
    name = values.get("id", "")
    if not name:
        raise CommandError(f"a secret needs an id: --secret id=NAME,src=FILE, not {text!r}")
    variable = values.get("env") or (name if "src" not in values else "")
    if variable and variable in ENVIRONMENT:
        return name, ENVIRONMENT[variable].encode(errors="surrogateescape")
    if "env" in values or values.get("type") == "env":
        raise CommandError(f"secret {name}: environment variable {variable or name} is not set")
    try:
        return name, read_bytes(call.cwd / values.get("src", name))
    except OSError as error:
        raise CommandError(f"secret {name}: {error.strerror}: {values.get('src', name)}") from None
