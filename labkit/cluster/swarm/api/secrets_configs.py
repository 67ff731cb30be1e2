"""Operations on secrets and configs, which are immutable except for their labels."""

from __future__ import annotations

import base64
import binascii
import re
from dataclasses import dataclass, replace

from labkit.base.types import Json
from labkit.cluster.control import View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.swarm.errors import exists, invalid, out_of_sequence
from labkit.cluster.swarm.objects import EMPTY, Claim, Config, Secret, key_of

_NAME = re.compile(r"[a-zA-Z0-9]+(?:[a-zA-Z0-9\-_.]*[a-zA-Z0-9])?\Z")


@dataclass(frozen=True, slots=True)
class FileKind:
    """The properties in which secrets and configs differ."""

    word: str
    record: type[Secret | Config]
    bytes_max: int

    @property
    def plural(self) -> str:
        """The plural name used in store keys and API paths."""
        return self.record.kind


SECRET = FileKind("secret", Secret, 512_000)
CONFIG = FileKind("config", Config, 1_024_000)


def create_file(view: View, kind: FileKind, identifier: str, body: Json, now: float) -> list[Write]:
    """Return the writes that create a secret or config with a unique name."""
    name, labels = body.get("Name") or "", body.get("Labels") or {}
    if not isinstance(name, str) or not _NAME.match(name) or len(name) > 64:
        raise invalid(
            "invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end "
            "character must be [a-zA-Z0-9]"
        )
    text = body.get("Data") or ""
    try:
        size = len(base64.b64decode(text, validate=True))
    except (binascii.Error, ValueError, TypeError):
        raise invalid(f"the data of {kind.word} {name} is not base64") from None
    if not 0 < size < kind.bytes_max and not body.get("Driver"):
        raise invalid(
            f"{kind.word} data must be larger than 0 and less than {kind.bytes_max} bytes"
        )
    claim = Claim(f"{kind.word}:{name}", f"{kind.plural}/{identifier}")
    # As in Docker, names that differ only in case are the same name.
    if any(other.value.spec["Name"].lower() == name.lower() for other in view.every(kind.plural)):
        raise exists(kind.word, name)
    spec = {key: value for key, value in body.items() if key != "Data"}
    record = kind.record(
        id=identifier, spec={**spec, "Labels": labels}, data=text, created_at=now, updated_at=now
    )
    return [Write(key_of(record), record, NEW), Write(key_of(claim), claim, NEW)]


def update_file(
    view: View, kind: FileKind, identifier: str, version: int, body: Json, now: float
) -> list[Write]:
    """Return the write that updates the labels of a secret or config; other changes are
    rejected.
    """
    stored = view.get(f"{kind.plural}/{identifier}")
    assert stored is not None
    record: Secret | Config = stored.value
    if stored.revision != version:
        raise out_of_sequence()
    same_name = body.get("Name", record.spec["Name"]) == record.spec["Name"]
    if not same_name or (body.get("Data") or record.data) != record.data:
        raise invalid("only updates to Labels are allowed")
    spec = {**record.spec, "Labels": body.get("Labels") or {}}
    return [Write(stored.key, replace(record, spec=spec, updated_at=now), stored.revision)]


def remove_file(view: View, kind: FileKind, identifier: str) -> list[Write]:
    """Return the writes that delete a secret or config. Raises an error if a service uses it."""
    stored = view.get(f"{kind.plural}/{identifier}")
    assert stored is not None
    name = stored.value.spec["Name"]
    users = sorted(
        service.value.name
        for service in view.every("services")
        if any(
            reference.get(f"{kind.word.title()}ID") == identifier
            for reference in _used(service.value.spec)
        )
    )
    if users:
        noun = "service" if len(users) == 1 else "services"
        raise invalid(f"{kind.word} '{name}' is in use by the following {noun}: {', '.join(users)}")
    claim = view.get(f"claims/{kind.word}:{name}")
    writes = [Write(stored.key, None, stored.revision)]
    return [*writes, Write(claim.key, None, claim.revision)] if claim is not None else writes


def _used(spec: Json) -> list[Json]:
    container = spec["TaskTemplate"].get("ContainerSpec") or EMPTY
    return [*(container.get("Secrets") or ()), *(container.get("Configs") or ())]
