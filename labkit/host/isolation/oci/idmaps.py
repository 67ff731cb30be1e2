"""Idmapped mounts: a mount that shows its files under other ids (mount_setattr(2))."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.oci.mounts import id_map_requests


def mapped_mounts(config: Mapping[str, Any], stack: contextlib.ExitStack) -> dict[int, int]:
    """Return a user namespace descriptor with the ID map of each idmapped mount, by mount index.

    `stack` closes the descriptors. Raises InvalidParameter if a mount has no map.
    """
    entries = config.get("mounts") or ()
    namespace_fds: dict[int, int] = {}
    linux = config.get("linux") or {}
    for index in id_map_requests(entries):
        entry = entries[index]
        maps = [entry.get(key) or linux.get(key) for key in ("uidMappings", "gidMappings")]
        if not all(maps):
            raise InvalidParameter(
                f"invalid mount {entry.get('destination')}: an idmapped mount needs uidMappings "
                "and gidMappings, its own or the container's"
            )
        from labkit.host.isolation.idmap import user_namespace

        handle = user_namespace(*(_lines(mappings or ()) for mappings in maps))
        stack.callback(os.close, handle)
        namespace_fds[index] = handle
    return namespace_fds


def _lines(mappings: Sequence[Mapping[str, Any]]) -> str:
    return "".join(f"{m['containerID']} {m['hostID']} {m['size']}\n" for m in mappings)
