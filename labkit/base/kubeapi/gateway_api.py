"""The names of the Gateway API's resources, and of the lab's implementation of it."""

from __future__ import annotations

INSTALL_HINT = "this cluster lacks the Gateway API; in the lab, `labkit kube gateway` installs it"
GATEWAY_GROUP = "gateway.networking.k8s.io"
GATEWAY_CLASSES = f"gatewayclasses.{GATEWAY_GROUP}"
GATEWAYS = f"gateways.{GATEWAY_GROUP}"
HTTP_ROUTES = f"httproutes.{GATEWAY_GROUP}"
REFERENCE_GRANTS = f"referencegrants.{GATEWAY_GROUP}"
GATEWAY_RESOURCES = {
    GATEWAY_CLASSES: ("GatewayClass", "v1"),
    GATEWAYS: ("Gateway", "v1"),
    HTTP_ROUTES: ("HTTPRoute", "v1"),
    REFERENCE_GRANTS: ("ReferenceGrant", "v1beta1"),
}
"""The kind and the storage version of each resource."""
CONTROLLER_NAME = "labkit.io/nginx"
"""The `controllerName` of the GatewayClasses that the lab serves."""
GATEWAY_NAME_LABEL = f"{GATEWAY_GROUP}/gateway-name"
"""The label on the Service through which a Gateway is reached."""

DURATION_PATTERN = "^([0-9]{1,5}(ms|h|m|s)){1,4}$"
NEEDS_PORT = "a reference to a Service needs its port"
REDIRECT_WITH_BACKEND = "a RequestRedirect filter answers by itself, so its rule has no backendRefs"
