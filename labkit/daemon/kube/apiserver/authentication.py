"""Authentication (certificates, tokens, impersonation) and the RBAC attributes of a request."""

from __future__ import annotations

import ssl
import time
from functools import lru_cache
from urllib.parse import unquote

from aiohttp import web

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.list_selectors import selected_name
from labkit.cluster.kube.apiserver.rbac.authorizer import AccessAttributes, check
from labkit.cluster.kube.apiserver.rbac.users import ADMINISTRATOR, ANONYMOUS, User
from labkit.daemon.kube.apiserver.request_info import RequestInfo, is_set
from labkit.daemon.kube.apiserver.tokens import Tokens

STREAMS = ("attach", "exec", "portforward")
"""The subresources of a pod that upgrade the connection."""
_AUTHENTICATION = "authentication.k8s.io"
_EXTRA = "impersonate-extra-"
_VERBS = {
    "GET": "get",
    "HEAD": "get",
    "POST": "create",
    "PUT": "update",
    "PATCH": "patch",
    "DELETE": "delete",
}
_expiry_time = lru_cache(maxsize=64)(ssl.cert_time_to_seconds)  # strptime is slow


class Authenticator:
    """The authenticator of API requests. Without `tokens`, every client is the administrator."""

    def __init__(self, view: View, tokens: Tokens | None) -> None:
        self._view = view
        self._tokens = tokens

    def user(self, request: web.Request) -> User:
        """Return the authenticated or impersonated user. Raises Unauthorized and Forbidden."""
        user = self._authenticate(request)
        impersonated = request.headers.get("Impersonate-User")
        groups = tuple(request.headers.getall("Impersonate-Group", ()))
        uid = request.headers.get("Impersonate-Uid", "")
        extra = tuple(
            (unquote(header.lower().removeprefix(_EXTRA)), value)
            for header, value in request.headers.items()
            if header.lower().startswith(_EXTRA)
        )
        if not impersonated:
            if groups or uid or extra:
                raise StatusError(
                    "BadRequest", "requested uid, groups or user-extra without impersonating a user"
                )
            return user
        kind, name, namespace = "users", impersonated, ""
        if impersonated.startswith("system:serviceaccount:") and impersonated.count(":") == 3:
            kind, namespace, name = "serviceaccounts", *impersonated.split(":")[2:]
            # As in kube-apiserver, the account's own groups apply only if the client names none.
            groups = groups or ("system:serviceaccounts", f"system:serviceaccounts:{namespace}")
        check(self._view, user, AccessAttributes("impersonate", "", kind, "", namespace, name))
        for group in request.headers.getall("Impersonate-Group", ()):
            check(self._view, user, AccessAttributes("impersonate", "", "groups", "", "", group))
        attributes = [("uids", "", uid)] if uid else []
        for resource, key, value in attributes + [("userextras", *pair) for pair in extra]:
            action = AccessAttributes("impersonate", _AUTHENTICATION, resource, key, "", value)
            check(self._view, user, action)
        if impersonated == ANONYMOUS.name:
            return User(impersonated, (*groups, *ANONYMOUS.groups), uid, extra)
        return User(impersonated, groups, uid, extra).authenticated()

    def _authenticate(self, request: web.Request) -> User:
        transport = request.transport
        is_tls = transport is not None and transport.get_extra_info("ssl_object") is not None
        if self._tokens is None or not is_tls:
            return ADMINISTRATOR  # a socket that only the owner of the lab can open
        assert transport is not None
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() == "bearer" and token:
            user = self._tokens.read(token.strip())
            if user is None:
                raise StatusError("Unauthorized", "Unauthorized")
            return user
        certificate = transport.get_extra_info("peercert")
        if not certificate:
            return ANONYMOUS
        # The handshake does not check the time: see _NO_CHECK_TIME in credentials.py.
        if _expiry_time(certificate["notAfter"]) < time.time():
            raise StatusError("Unauthorized", "Unauthorized")
        attributes = [pair for rdn in certificate.get("subject", ()) for pair in rdn]
        name = next((value for field, value in attributes if field == "commonName"), "")
        groups = tuple(value for field, value in attributes if field == "organizationName")
        return User(name, groups).authenticated()


def action_of(request: web.Request, asked: RequestInfo) -> AccessAttributes:
    """Return the RBAC attributes of a request. A method without a verb has the verb ""."""
    resource, query = asked.resource, request.query
    verb, name = _VERBS.get(request.method, ""), asked.name
    if verb == "get" and asked.part in STREAMS:
        verb = "create"  # a WebSocket opens with GET, but a read-only role must not get a shell
    elif verb == "get" and not asked.part:
        if is_set(query, "watch"):
            verb = "watch"
        elif not name:
            verb = "list"
        # Selecting metadata.name lets a rule with resourceNames allow a list or a watch.
        name = name or selected_name(resource, query.get("fieldSelector", ""))
    elif verb == "delete" and not name:
        verb = "deletecollection"
    # As in kube-apiserver, a Namespace counts as inside itself, so its own Roles apply to it.
    namespace = asked.name if resource.name == "namespaces" else asked.namespace
    return AccessAttributes(verb, resource.group, resource.plural, asked.part, namespace, name)
