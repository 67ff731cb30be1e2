"""The token controller, which fills Secrets of the type kubernetes.io/service-account-token."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Iterable, Mapping
from typing import ClassVar

from labkit.base.types import Json
from labkit.cluster.control import Update, View, Write, merged
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.controllers.owners import delete_gracefully

_TYPE = "kubernetes.io/service-account-token"
_NAME, _UID = "kubernetes.io/service-account.name", "kubernetes.io/service-account.uid"


def _account_keys(secret: Json) -> list[str]:
    """Return the key of a token Secret's ServiceAccount, for the index."""
    metadata = secret["metadata"]
    name = (metadata.get("annotations") or {}).get(_NAME)
    is_token = secret.get("type") == _TYPE and name
    return [f"serviceaccounts/{metadata['namespace']}/{name}"] if is_token else []


class TokenController:
    """The controller that issues a Secret's token, and deletes the Secret with its account."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {"secrets": {"account": _account_keys}}

    def __init__(self, authority: str, issue: Callable[[Json, str], str]) -> None:
        """Set the CA certificate, and the function that signs a token for an account and a Secret's
        name.
        """
        self._authority = authority
        self._issue = issue

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if kind_of(update.key) == "serviceaccounts":
            return [secret.key for secret in view.by("secrets", "account", update.key)]
        return (update.key,) if kind_of(update.key) == "secrets" else ()

    def reconcile(self, view: View, key: str, now: float) -> list[Write]:
        secret = view.get(key)
        if secret is None or not (account_keys := _account_keys(secret.value)):
            return []
        metadata, account = secret.value["metadata"], view.value(account_keys[0])
        recorded_uid = metadata["annotations"].get(_UID)
        if account is None or recorded_uid not in (None, "", account["metadata"]["uid"]):
            return delete_gracefully(secret, now)
        texts = {"ca.crt": self._authority, "namespace": metadata["namespace"]}
        if not (secret.value.get("data") or {}).get("token"):
            texts["token"] = self._issue(account, metadata["name"])
        fields = {
            "metadata": {"annotations": {_UID: account["metadata"]["uid"]}},
            "data": {name: b64encode(text.encode()).decode() for name, text in texts.items()},
        }
        value = merged(secret.value, fields)
        return [Write(key, value, secret.revision)] if value != secret.value else []
