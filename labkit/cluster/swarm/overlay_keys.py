"""Keys of encrypted overlays, derived from a per-network secret and rotated every twelve hours.

Nodes receive the previous, current and next keys, so they need not rotate at the same moment. The
secret stays on the managers.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
from collections.abc import Mapping
from typing import Any

ROTATION_S = 12 * 3600


def epoch_of(now: float) -> int:
    """Return the number of the key rotation period at `now`."""
    return int(now // ROTATION_S)


def gossip_secret(root: Mapping[str, Any]) -> str:
    """Derive the secret for the swarm's gossip keys from the root CA key."""
    digest = hmac.digest(root["Key"].encode(), b"gossip between nodes", hashlib.sha256)
    return base64.b64encode(digest).decode()


def keys_of(secret: str, now: float) -> dict[str, str]:
    """Return the base64 keys by epoch; empty if there is no secret."""
    if not secret:
        return {}
    root, epoch = base64.b64decode(secret), epoch_of(now)
    return {
        str(key_epoch): base64.b64encode(
            hmac.digest(root, f"overlay key {key_epoch}".encode(), hashlib.sha256)
        ).decode()
        for key_epoch in (epoch - 1, epoch, epoch + 1)
    }
