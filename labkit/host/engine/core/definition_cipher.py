"""Encryption at rest for the command and environment of confidential containers.

A pod's environment and command may contain the value of a Secret. They are stored encrypted, with a
key in LABKIT_RUN, which does not survive a reboot. After a reboot they cannot be decrypted, and the
container's owner creates a new container.
"""

from __future__ import annotations

import base64
import contextlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.base.environment.interfaces import Cipher


_CONFIG = ("Cmd", "Entrypoint", "Env")
_SEALED = "sealed"


class DefinitionCipher:
    """The cipher for container definitions. All hosts of a lab share one key, made on first use."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._cipher: Cipher | None = None

    def seal(self, definition: Mapping[str, Any]) -> JsonDict:
        """Return the definition with its command and environment moved into an encrypted field."""
        config = dict(definition["config"])
        secret_config = {name: config.pop(name) for name in _CONFIG if name in config}
        secret_fields = {
            "path": definition["path"],
            "args": definition["args"],
            "config": secret_config,
        }
        sealed = self._get_cipher().seal(json.dumps(secret_fields).encode())
        return {
            **definition,
            "path": "",
            "args": [],
            "config": config,
            _SEALED: base64.b64encode(sealed).decode(),
        }

    def open(self, found: JsonDict) -> JsonDict:
        """Return the decrypted definition, or one without the secret fields if the key is lost."""
        if _SEALED not in found:
            return found
        sealed = base64.b64decode(found.pop(_SEALED))
        with contextlib.suppress(InvalidParameter):
            secret_fields = json.loads(self._get_cipher().open(sealed))
            return {
                **found,
                **secret_fields,
                "config": {**found["config"], **secret_fields["config"]},
            }
        return found

    def _get_cipher(self) -> Cipher:
        if self._cipher is None:
            from labkit.base.environment.real.cipher import AesGcm, stored_key

            try:
                self._cipher = AesGcm(stored_key(self._file))
            except OSError as error:
                raise SystemFailure(
                    f"cannot store the encryption key in {self._file}: {error.strerror}",
                    hint="check that LABKIT_RUN is writable and has free space",
                ) from error
        return self._cipher
