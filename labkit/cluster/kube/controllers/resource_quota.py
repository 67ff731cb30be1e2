"""The resource quota controller, which publishes a namespace's usage in each quota's status."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, ClassVar

from labkit.cluster.control import Update, View, Write
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.apiserver.admission.resource_quota import quota_usage

_KIND = "resourcequotas"


class ResourceQuotaController:
    """The controller that reconciles each ResourceQuota."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return the changed quota, or all quotas in the namespace of a changed object."""
        if kind_of(update.key) == _KIND:
            return (update.key,)
        if not view.count(_KIND) or update.key.count("/") < 2 or update.key.startswith("events/"):
            return ()
        namespace = update.key.split("/")[1]
        return [quota.key for quota in view.every(_KIND, f"{_KIND}/{namespace}/")]

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        """Write a quota's status if it has changed."""
        del now
        quota = view.value(key)
        if quota is None:
            return []

        def list_objects(resource: str) -> Iterator[Mapping[str, Any]]:
            return (obj.value for obj in view.every(resource))

        hard = (quota.get("spec") or {}).get("hard") or {}
        status = {"hard": hard, "used": quota_usage(list_objects, quota)}
        return [] if quota.get("status") == status else [Write(key, {"status": status})]
