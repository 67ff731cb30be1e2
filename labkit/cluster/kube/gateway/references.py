"""What Gateways and HTTPRoutes share: references across namespaces, host names and problems."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple

from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP, REFERENCE_GRANTS
from labkit.base.types import Json
from labkit.cluster.control import Object, View

_LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_HOSTNAME = re.compile(rf"(?:\*\.)?{_LABEL}(?:\.{_LABEL})*")


class Problem(NamedTuple):
    """The reason and message of a status condition that reports a fault."""

    reason: str
    message: str


def by_age(view: View, resource: str) -> list[Object]:
    """Return the objects of a resource in the order in which they win conflicts."""
    return sorted(
        view.every(resource), key=lambda obj: obj.value["metadata"].get("creationTimestamp") or ""
    )


def is_hostname(text: str) -> bool:
    """Return whether a text is a host name in lower case, which may begin with `*.`."""
    return len(text) <= 253 and _HOSTNAME.fullmatch(text) is not None


def unsupported_fields(value: Json, supported: Collection[str]) -> str:
    """Return a message about the fields that are set and not supported, or "" if there are none."""
    names = [name for name in value if name not in supported and value[name]]
    return f"{', '.join(sorted(names))} is not supported" if names else ""


def resolve_reference(
    view: View, source: Json, reference: Json, kind: str, wrong_kind: str, not_found: str
) -> Json | Problem:
    """Return the Service or Secret that `source` refers to, or why it cannot be used.

    `wrong_kind` and `not_found` are the reasons to report. Permission is checked before existence,
    so that the status reveals nothing about another namespace.
    """
    if reference.get("group") or reference.get("kind", kind) != kind:
        return Problem(wrong_kind, f"only references to a {kind} are supported")
    source_namespace, name = source["metadata"]["namespace"], reference["name"]
    namespace = reference.get("namespace") or source_namespace
    grantee = {"group": GATEWAY_GROUP, "kind": source["kind"], "namespace": source_namespace}
    grants = view.every(REFERENCE_GRANTS, f"{REFERENCE_GRANTS}/{namespace}/")
    if namespace != source_namespace and not any(
        _grants(grant.value.get("spec") or {}, grantee, kind, name) for grant in grants
    ):
        return Problem(
            "RefNotPermitted",
            f"no ReferenceGrant in namespace {namespace} allows {source['kind']}s of namespace "
            f'{source_namespace} to refer to {kind} "{name}"',
        )
    target: Json | None = view.value(f"{kind.lower()}s/{namespace}/{name}")
    return target or Problem(not_found, f'{kind} "{namespace}/{name}" does not exist')


def _grants(spec: Json, grantee: Json, kind: str, name: str) -> bool:
    return grantee in (spec.get("from") or ()) and any(
        not target.get("group") and target["kind"] == kind and target.get("name", name) == name
        for target in spec.get("to") or ()
    )
