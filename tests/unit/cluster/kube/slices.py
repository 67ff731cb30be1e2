"""EndpointSlices as test input."""

from labkit.base.kubeapi.endpoint_slices import SERVICE_NAME_LABEL, SLICES


def slice_of(service, *endpoints, ports=(), namespace="default", suffix="abcde"):
    """Return {key: slice}. An endpoint is an address, or a mapping with `ip` and other fields."""
    members = [{"ip": item} if isinstance(item, str) else dict(item) for item in endpoints]
    name = f"{service}-{suffix}"
    value = {
        "metadata": {"name": name, "namespace": namespace, "labels": {SERVICE_NAME_LABEL: service}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [member.pop("ip")], **member} for member in members],
        "ports": list(ports),
    }
    return {f"{SLICES}/{namespace}/{name}": value}
