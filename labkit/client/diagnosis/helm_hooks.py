"""A Helm hook that needs an object of its own chart, which Helm creates only after the hook."""

from __future__ import annotations

import json
import zlib
from base64 import b64decode

import yaml

from labkit.base.types import Json
from labkit.client.diagnosis.helm_releases import latest_revisions
from labkit.client.diagnosis.kube_facts import Cluster, labels_of, name_of, namespace_of

_RELEASE_BYTES_MAX = 16 << 20
_EARLY_EVENTS = ("pre-install", "pre-upgrade", "pre-rollback")


def hook_order(cluster: Cluster, user: Json, kind: str, name: str) -> str:
    """Return the sentences on why a Pod or a Job that is a hook lacks an object, or ""."""
    owners = user["metadata"].get("ownerReferences") or ()
    identities = [(user["kind"], name_of(user)), *((o["kind"], o["name"]) for o in owners)]
    for record in latest_revisions(cluster, namespace_of(user)):
        if labels_of(record).get("status") == "deployed":
            continue  # its hooks have succeeded, so the object was deleted later
        release = _release_in(record)
        for hook in release.get("hooks") or ():
            events = [event for event in hook.get("events") or () if event in _EARLY_EVENTS]
            is_user = (hook.get("kind"), hook.get("name")) in identities
            if is_user and events and _has_object(release, kind, name):
                later = events[0].replace("pre", "post")
                return (
                    f"The chart has that {kind}, but {hook['kind']} {hook['name']} is a "
                    f"{events[0]} hook, and Helm creates a chart’s other objects only after such "
                    f"hooks have succeeded. Run it as a {later} hook, or make the {kind} a hook "
                    "too, with a lower `helm.sh/hook-weight`; `helm uninstall` then leaves that"
                )
    return ""


def _release_in(record: Json) -> Json:
    """Return the release that Helm has stored in a Secret, or {} if it cannot be read."""
    try:
        compressed = b64decode(b64decode(record["data"]["release"]))
        text = zlib.decompressobj(wbits=31).decompress(compressed, _RELEASE_BYTES_MAX)
        return dict(json.loads(text))
    except (KeyError, TypeError, ValueError, zlib.error):
        return {}


def _has_object(release: Json, kind: str, name: str) -> bool:
    try:
        documents = list(yaml.safe_load_all(release.get("manifest") or ""))
    except yaml.YAMLError:
        return False
    objects = [document for document in documents if isinstance(document, dict)]
    return any(obj.get("kind") == kind and name_of(obj) == name for obj in objects)
