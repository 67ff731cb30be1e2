"""The ephemeral volume controller, which creates a claim for each `ephemeral` volume of a pod."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.pods import is_terminating
from labkit.base.types import Json
from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import controller_reference
from labkit.cluster.kube.volumes import CLAIMS, claim_name_of, foreign_claim_error


def _claim_templates(pod: Json) -> dict[str, Json]:
    """Return the templates of a pod's ephemeral volumes, by the key of their claim."""
    return {
        f"{CLAIMS}/{pod['metadata']['namespace']}/{claim_name_of(pod, volume)}": template
        for volume in pod["spec"].get("volumes") or ()
        if (template := (volume.get("ephemeral") or {}).get("volumeClaimTemplate"))
    }


class EphemeralVolumeController:
    """The controller that creates the claims. The pod owns them, so they are deleted with it."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {"ephemeral": _claim_templates}
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.now is None:
            is_claim = kind_of(update.key) == CLAIMS
            return [pod.key for pod in view.by("pods", "ephemeral", update.key)] if is_claim else ()
        is_new_pod = update.before is None and kind_of(update.key) == "pods"
        return (update.key,) if is_new_pod and _claim_templates(update.now.value) else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        pod = view.value(key)
        if pod is None or is_terminating(pod):
            return Outcome()
        writes, events = [], []
        for claim_key, template in _claim_templates(pod).items():
            if (claim := view.value(claim_key)) is None:
                metadata = {
                    field: value
                    for field, value in (template.get("metadata") or {}).items()
                    if field in ("labels", "annotations")
                }
                metadata["ownerReferences"] = [controller_reference(pod)]
                value = {"metadata": metadata, "spec": template["spec"]}
                writes.append(Write(claim_key, value, NEW))
            elif error := foreign_claim_error(pod, claim):
                events.append(Event(key, "FailedBinding", error, warning=True))
        return Outcome(writes, None, events)
