"""The lab's own small CustomResourceDefinitions for the Gateway API.

They have the names, versions, fields and defaults of the standard channel, so the upstream
definitions can be applied over them. They have only two CEL rules: the controller reports in an
object's status what the others would refuse. Parts that the lab does not serve are not checked.
"""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.gateway_api import (
    DURATION_PATTERN,
    GATEWAY_CLASSES,
    GATEWAY_GROUP,
    GATEWAY_RESOURCES,
    GATEWAYS,
    HTTP_ROUTES,
    NEEDS_PORT,
    REDIRECT_WITH_BACKEND,
    REFERENCE_GRANTS,
)
from labkit.base.types import JsonDict
from labkit.commands.lab.gateway_descriptions import with_descriptions

APPROVAL = {"api-approved.kubernetes.io": "unapproved, labkit's subset of the Gateway API"}
"""The annotation that a CRD in a k8s.io group needs. Upstream's definitions replace its value."""


def _object(required: str = "", /, **properties: JsonDict) -> JsonDict:
    schema = {"type": "object", "properties": properties}
    return schema | {"required": required.split()} if required else schema


def _list(item: JsonDict, limit: int = 16, **more: Any) -> JsonDict:
    return {"type": "array", "items": item, "maxItems": limit, **more}


def _named_list(item: JsonDict, limit: int = 16, **more: Any) -> JsonDict:
    keyed = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    return _list(item, limit, **keyed, **more)


def _text(**more: Any) -> JsonDict:
    return {"type": "string", "maxLength": 253, **more}


def _choice(choices: str, **more: Any) -> JsonDict:
    return {"type": "string", "enum": choices.split(), **more}


def _reference(default_group: str, default_kind: str, **more: JsonDict) -> JsonDict:
    group, kind = _text(default=default_group), _text(default=default_kind)
    return _object("name", group=group, kind=kind, name=_NAME, namespace=_NAME, **more)


_ANY: JsonDict = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_NAME = _text(minLength=1)
_PORT = {"type": "integer", "format": "int32", "minimum": 1, "maximum": 65535}
_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_HOSTNAME = _text(pattern=rf"^(\*\.)?{_LABEL}(\.{_LABEL})*$")
_DURATION = _text(pattern=DURATION_PATTERN)
_VALUE = _text(maxLength=4096)

_EXPRESSION = _object("key operator", key=_text(), operator=_text(), values=_list(_text(), 64))
_NAMESPACES = _object(
    selector=_object(
        matchLabels={"type": "object", "additionalProperties": _text()},
        matchExpressions=_list(_EXPRESSION),
    ),
    **{"from": _choice("All Selector Same", default="Same")},
)
_ALLOWED_ROUTES = _object(
    kinds=_list(_object("kind", group=_text(default=GATEWAY_GROUP), kind=_NAME), 8),
    namespaces=_NAMESPACES | {"default": {"from": "Same"}},
) | {"default": {"namespaces": {"from": "Same"}}}
_TLS = _object(
    mode=_choice("Terminate Passthrough", default="Terminate"),
    certificateRefs=_list(_reference("", "Secret"), 64),
    options=_ANY,
)
_LISTENER = _object(
    "name port protocol",
    name=_NAME,
    port=_PORT,
    protocol=_NAME,
    hostname=_HOSTNAME,
    tls=_TLS,
    allowedRoutes=_ALLOWED_ROUTES,
)

_PAIR_MATCHES = _named_list(
    _object(
        "name value",
        name=_NAME,
        value=_VALUE,
        type=_choice("Exact RegularExpression", default="Exact"),
    )
)
_EVERY_PATH = {"type": "PathPrefix", "value": "/"}
_MATCH = _object(
    path=_object(
        type=_choice("Exact PathPrefix RegularExpression", default="PathPrefix"),
        value=_text(maxLength=1024, default="/"),
    )
    | {"default": _EVERY_PATH},
    method=_choice("GET HEAD POST PUT DELETE CONNECT OPTIONS TRACE PATCH"),
    headers=_PAIR_MATCHES,
    queryParams=_PAIR_MATCHES,
)
_HEADERS = _named_list(_object("name value", name=_NAME, value=_VALUE))
_HEADER_MODIFIER = _object(set=_HEADERS, add=_HEADERS, remove=_list(_NAME))
_NEW_PATH = _object(
    "type",
    type=_choice("ReplaceFullPath ReplacePrefixMatch"),
    replaceFullPath=_text(maxLength=1024),
    replacePrefixMatch=_text(maxLength=1024),
)
_FILTER = _object(
    "type",
    type=_choice(
        "RequestHeaderModifier ResponseHeaderModifier RequestMirror RequestRedirect URLRewrite "
        "ExtensionRef CORS"
    ),
    requestHeaderModifier=_HEADER_MODIFIER,
    responseHeaderModifier=_HEADER_MODIFIER,
    requestRedirect=_object(
        scheme=_choice("http https"),
        hostname=_HOSTNAME,
        port=_PORT,
        path=_NEW_PATH,
        statusCode={"type": "integer", "enum": [301, 302, 303, 307, 308], "default": 302},
    ),
    urlRewrite=_object(hostname=_HOSTNAME, path=_NEW_PATH),
    requestMirror=_ANY,
    extensionRef=_ANY,
    cors=_ANY,
)
_WEIGHT = {"type": "integer", "format": "int32", "minimum": 0, "maximum": 1000000, "default": 1}
_BACKEND = _reference("", "Service", port=_PORT, weight=_WEIGHT, filters=_list(_FILTER))
_RULE = _object(
    name=_NAME,
    matches=_list(_MATCH, 64, default=[{"path": _EVERY_PATH}]),
    filters=_list(_FILTER),
    backendRefs=_list(_BACKEND),
    timeouts=_object(request=_DURATION, backendRequest=_DURATION),
)
_PARENT = _reference(GATEWAY_GROUP, "Gateway", sectionName=_NAME, port=_PORT)
_GRANTEE = _object("group kind namespace", group=_text(), kind=_NAME, namespace=_NAME)

_SPECS = {
    GATEWAY_CLASSES: _object(
        "controllerName", controllerName=_NAME, description=_text(), parametersRef=_ANY
    ),
    GATEWAYS: _object(
        "gatewayClassName listeners",
        gatewayClassName=_NAME,
        listeners=_named_list(_LISTENER, 64, minItems=1),
        addresses=_list(_object(type=_text(default="IPAddress"), value=_text())),
        allowedListeners=_ANY,
        infrastructure=_ANY,
        tls=_ANY,
    ),
    HTTP_ROUTES: _object(
        parentRefs=_list(_PARENT, 32),
        hostnames=_list(_HOSTNAME),
        rules=_list(_RULE, default=[{"matches": [{"path": _EVERY_PATH}]}]),
    ),
    REFERENCE_GRANTS: _object(
        "from to",
        to=_list(_object("group kind", group=_text(), kind=_NAME, name=_NAME), minItems=1),
        **{"from": _list(_GRANTEE, minItems=1)},
    ),
}
_SHORT_NAMES = {GATEWAY_CLASSES: "gc", GATEWAYS: "gtw", REFERENCE_GRANTS: "refgrant"}
_COLUMNS = {
    GATEWAY_CLASSES: {
        "Controller": ".spec.controllerName",
        "Accepted": '.status.conditions[?(@.type=="Accepted")].status',
    },
    GATEWAYS: {
        "Class": ".spec.gatewayClassName",
        "Address": ".status.addresses[*].value",
        "Programmed": '.status.conditions[?(@.type=="Programmed")].status',
    },
    HTTP_ROUTES: {"Hostnames": ".spec.hostnames"},
}


def definitions(*, with_cel: bool = False) -> list[JsonDict]:
    """Return the four CustomResourceDefinitions. Only the upstream API server evaluates CEL."""
    return [_definition(name, with_cel) for name in GATEWAY_RESOURCES]


def _add_cel_rules(route: JsonDict) -> None:
    rule = route["properties"]["spec"]["properties"]["rules"]["items"]
    has_backend = "has(self.backendRefs) && size(self.backendRefs) > 0"
    redirects = "has(self.filters) && self.filters.exists(f, has(f.requestRedirect))"
    rule["x-kubernetes-validations"] = [
        {"rule": f"!({has_backend} && {redirects})", "message": REDIRECT_WITH_BACKEND}
    ]
    rule["properties"]["backendRefs"]["items"]["x-kubernetes-validations"] = [
        {
            "rule": "has(self.port) || self.group != '' || self.kind != 'Service'",
            "message": NEEDS_PORT,
        }
    ]


def _definition(name: str, with_cel: bool) -> JsonDict:
    kind, storage_version = GATEWAY_RESOURCES[name]
    columns = [
        {"name": title, "type": "string", "jsonPath": path}
        for title, path in _COLUMNS.get(name, {}).items()
    ]
    columns.append({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"})
    status = {} if name == REFERENCE_GRANTS else {"status": _ANY}
    schema = with_descriptions(_object("spec", spec=_SPECS[name], **status), kind)
    if with_cel and name == HTTP_ROUTES:
        _add_cel_rules(schema)
    version = {
        "served": True,
        "schema": {"openAPIV3Schema": schema},
        "additionalPrinterColumns": columns,
        "subresources": {field: {} for field in status},
    }
    names = {"plural": name.partition(".")[0], "kind": kind, "categories": ["gateway-api"]}
    if name in _SHORT_NAMES:
        names["shortNames"] = [_SHORT_NAMES[name]]
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": name, "annotations": APPROVAL},
        "spec": {
            "group": GATEWAY_GROUP,
            "names": names,
            "scope": "Cluster" if name == GATEWAY_CLASSES else "Namespaced",
            "versions": [
                {"name": label, "storage": label == storage_version, **version}
                for label in ("v1", "v1beta1")
            ],
        },
    }
