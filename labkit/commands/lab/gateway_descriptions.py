"""The text that `kubectl explain` shows for the lab's Gateway API definitions."""

from __future__ import annotations

from labkit.base.types import JsonDict

_DESCRIPTIONS = {
    "GatewayClass": "A kind of Gateway, and the controller that serves it.",
    "Gateway": "An address with ports at which requests enter the cluster.",
    "HTTPRoute": "Rules that send a Gateway's HTTP requests to Services.",
    "ReferenceGrant": "Permission for objects of other namespaces to refer to objects here.",
    "spec": "The desired state.",
    "status": "The controller's report. A condition that is False gives its reason.",
    "group": "The object's API group. It is empty for Services and Secrets.",
    "kind": "The object's kind, such as Service or Gateway.",
    "name": "The object's name.",
    "namespace": "The object's namespace; by default, that of the referring object.",
    "controllerName": "The controller for Gateways of this class; the lab's is labkit.io/nginx.",
    "description": "A note on the class for its users.",
    "parametersRef": "An object with settings for the controller. Not served in this lab.",
    "gatewayClassName": "A name from `kubectl get gatewayclasses`.",
    "addresses": "The addresses to ask for; by default, the controller chooses one.",
    "addresses.type": "The kind of address: IPAddress in this lab.",
    "addresses.value": "The address.",
    "allowedListeners": "Which ListenerSets may add listeners. Not served in this lab.",
    "infrastructure": "Settings for the objects that run the Gateway. Not served in this lab.",
    "spec.tls": "Settings for client certificates. Not served in this lab.",
    "listeners": "The ports on which the Gateway accepts connections.",
    "listeners.name": "The name that a route's sectionName refers to.",
    "listeners.port": "The port that clients connect to.",
    "listeners.hostname": "Serve only this host. It may begin with `*.`.",
    "protocol": "HTTP or HTTPS in this lab.",
    "tls": "The certificate of an HTTPS listener.",
    "mode": "Terminate decrypts at the Gateway. Passthrough is not served in this lab.",
    "certificateRefs": "The TLS Secret with the certificate and its key.",
    "options": "TLS settings of a particular controller. Not served in this lab.",
    "allowedRoutes": "Which routes may attach; by default, this namespace's.",
    "kinds": "The kinds of route that may attach, such as HTTPRoute.",
    "namespaces": "The namespaces whose routes may attach.",
    "namespaces.from": "The Gateway's own namespace, all, or those that `selector` matches.",
    "selector": "The labels that a namespace needs if `from` is Selector.",
    "matchLabels": "Labels that must all be present with these values.",
    "matchExpressions": "Conditions on labels that must all hold.",
    "key": "The label's key.",
    "operator": "In, NotIn, Exists or DoesNotExist.",
    "values": "The values for In and NotIn.",
    "parentRefs": "The Gateways to attach to.",
    "sectionName": "Attach only to the listener of this name.",
    "parentRefs.port": "Attach only to the listeners on this port.",
    "hostnames": "The hosts to serve; by default, the listener's.",
    "rules": "What to do with which requests. The most specific match wins, then the first.",
    "rules.name": "A name for the rule, unique in its route.",
    "matches": "A request must meet all conditions of one entry. By default, all requests do.",
    "matches.path": "A condition on the URL's path.",
    "matches.path.type": "PathPrefix compares whole segments: /api matches /api/v1, not /apis.",
    "path.value": "The path or prefix, beginning with a slash.",
    "method": "The HTTP method that the request must have.",
    "headers": "Headers that the request must all have.",
    "headers.name": "The header's name, in any letter case.",
    "queryParams": "Parameters that the URL must all have after its `?`.",
    "queryParams.name": "The parameter's name. Letter case matters.",
    "type": "How to compare the value. Only Exact is served in this lab.",
    "value": "The value of the header or parameter.",
    "filters": "Redirects, rewrites and changes to headers.",
    "filters.type": "The kind of filter. Its settings go in the field of the same name.",
    "requestHeaderModifier": "Changes to the headers that the backend receives.",
    "responseHeaderModifier": "Changes to the headers that the client receives.",
    "set": "Headers to set, replacing any value that they have.",
    "set.name": "The header's name.",
    "add": "Headers to add, keeping any value that they have.",
    "add.name": "The header's name.",
    "remove": "The names of headers to remove.",
    "requestRedirect": "Send the client to another URL. Such a rule has no backendRefs.",
    "scheme": "The new URL's scheme; by default, the request's.",
    "requestRedirect.port": "The new URL's port; by default, that of `scheme` or the listener.",
    "statusCode": "301 and 308 are permanent. With 307 and 308, the client keeps its method.",
    "urlRewrite": "Change the URL that the backend receives. The client does not see it.",
    "hostname": "The new host; by default, the request's.",
    "path": "The new path; by default, the request's.",
    "path.type": "Whether to replace the whole path or the prefix that matched.",
    "replaceFullPath": "The path to use instead.",
    "replacePrefixMatch": "What replaces the matched prefix: with /, /api/users becomes /users.",
    "requestMirror": "Copy requests to another backend. Not served in this lab.",
    "extensionRef": "A filter of a particular controller. Not served in this lab.",
    "cors": "Allow requests from pages of other origins. Not served in this lab.",
    "backendRefs": "The Services that share the requests by weight.",
    "backendRefs.port": "The Service's `port`, not its `targetPort`. Required for a Service.",
    "weight": "The backend's share: with 9 and 1, the second gets a tenth of the requests.",
    "timeouts": "How long to wait before answering with status 504. `0s` means no limit.",
    "request": "The limit for the client's request, such as 10s or 500ms.",
    "backendRequest": "The limit for one request to a backend.",
    "from": "The kinds and namespaces of the objects that may refer.",
    "from.namespace": "The namespace of the referring objects.",
    "to": "The objects of this namespace that they may refer to.",
    "to.name": "The object's name; by default, all objects of the kind.",
}
"""Descriptions by the end of a field's path. The longest match applies."""


def with_descriptions(schema: JsonDict, path: str) -> JsonDict:
    """Return a copy of the schema at `path`, such as `Gateway.spec`, with each field described."""
    key = path
    while key and key not in _DESCRIPTIONS:
        key = key.partition(".")[2]
    return {**_with_described_fields(schema, path), "description": _DESCRIPTIONS[key]}


def _with_described_fields(schema: JsonDict, path: str) -> JsonDict:
    result = dict(schema)
    if "items" in schema:
        result["items"] = _with_described_fields(schema["items"], path)
    if "properties" in schema:
        result["properties"] = {
            name: with_descriptions(field, f"{path}.{name}")
            for name, field in schema["properties"].items()
        }
    return result
