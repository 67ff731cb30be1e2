"""The places where a secret can be read in clear, for requirements with "nowhere".

Pass the value that the application uses now, because the learner may have replaced the original.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Iterator
from typing import Any

from labkit.lessons.checks.state.world import World

_RESOURCES = (
    *("deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps"),
    *("cronjobs.batch", "jobs.batch", "pods", "configmaps", "services"),
)
DISTINCTIVE_LENGTH = 10
# A secret may be named like its value, and a reference to it is no leak.
_REFERENCES = ("name", "key", "secretName", "Name", "SecretName")


def fields_with(document: Any, secret: str) -> list[str]:
    """Return the paths of the fields of a JSON document that hold `secret`, also in base64.

    A short secret, such as `new`, counts only as a word of its own.
    """
    if not secret:
        return []
    pattern = rf"(?<![\w/.-]){re.escape(secret)}(?![\w/.-])"
    if len(secret) >= DISTINCTIVE_LENGTH:
        raw = secret.encode()
        whole_groups = raw[: len(raw) // 3 * 3]  # the encoding of the rest depends on what follows
        pattern = f"{re.escape(secret)}|{re.escape(b64encode(whole_groups).decode())}"
    paths = (path for path, text in _strings(document, "") if re.search(pattern, text))
    return list(dict.fromkeys(paths))


def _strings(value: Any, path: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, str):
        yield path.removeprefix("."), value
    elif isinstance(value, list):
        for item in value:
            yield from _strings(item, path)
    elif isinstance(value, dict):
        has_free_keys = path.lower().endswith((".data", ".labels", ".annotations"))
        for key, item in value.items():
            if has_free_keys or key not in _REFERENCES:
                yield from _strings(item, f"{path}.{key}")


def leaks_in_swarm(world: World, secret: str) -> list[str]:
    """Describe where the current specification of any service or config holds `secret`."""
    specs = [("service", service.details["Spec"]) for service in world.services()]
    specs += [("config", config["Spec"]) for config in world.configs()]
    leaks = []
    for kind, spec in specs:
        leaks += [
            f"the {kind} {spec['Name']} has it in {path}" for path in fields_with(spec, secret)
        ]
    return leaks


def leaks_in_namespace(world: World, secret: str, namespace: str = "default") -> list[str]:
    """Describe where a workload, ConfigMap or Service of a namespace holds `secret`.

    Objects that a controller owns are left out: they are copies or earlier revisions.
    """
    leaks = []
    for resource in _RESOURCES:
        for obj in world.objects(resource, namespace):
            if not obj["metadata"].get("ownerReferences"):
                name = f"{resource.partition('.')[0].removesuffix('s')}/{obj['metadata']['name']}"
                leaks += [f"{name} has it in {path}" for path in fields_with(obj, secret)]
    return leaks
