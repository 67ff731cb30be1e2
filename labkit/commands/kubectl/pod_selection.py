"""Selection of the pod and container that a command such as `logs` or `exec` acts on."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.base.kubeapi.pods import is_ready_for_traffic
from labkit.base.types import JsonDict
from labkit.commands.kubectl.call import Call

_DEFAULT_CONTAINER_ANNOTATION = "kubectl.kubernetes.io/default-container"


def resolve_pod(call: Call, args: list[str]) -> JsonDict:
    """Return the named pod, or the first pod of the named workload or Service."""
    return resolve_pods(call, args)[0]


def resolve_pods(call: Call, args: list[str]) -> list[JsonDict]:
    """Return the named pod, or all pods of the named workload or Service, ready ones first."""
    reference = args[0]
    if "/" not in reference:
        return [get_pod(call, reference)]
    kind, name = call.single_resource([reference])
    if kind.plural == "pods":
        return [get_pod(call, name)]
    owner = call.client.get(kind.path(call.namespace, name))
    pods = pods_of(call, owner)
    if not pods:
        raise CommandError(f"error: timed out waiting for the condition: {reference} has no pods")
    return pods


def get_pod(call: Call, name: str) -> JsonDict:
    pod: JsonDict = call.client.get(f"/api/v1/namespaces/{call.namespace}/pods/{name}")
    return pod


def pods_of(call: Call, owner: JsonDict) -> list[JsonDict]:
    """Return the pods that an object's selector matches, ready pods first."""
    selector = owner["spec"].get("selector") or {}
    labels = selector.get("matchLabels", selector)
    text = ",".join(f"{name}={value}" for name, value in labels.items())
    path = f"/api/v1/namespaces/{owner['metadata']['namespace']}/pods"
    pods: list[JsonDict] = call.client.get(path, labelSelector=text)["items"] if text else []
    return sorted(pods, key=lambda pod: not is_ready_for_traffic(pod))


def select_container(call: Call, pod: JsonDict) -> str:
    """Return the container from `-c` or the pod's default annotation, or else the first.

    Prints a notice when it picks the first of several.
    """
    names = [container["name"] for container in pod["spec"]["containers"]]
    if call.flags["container"]:
        return str(call.flags["container"])
    default = (pod["metadata"].get("annotations") or {}).get(_DEFAULT_CONTAINER_ANNOTATION)
    if default in names:
        return str(default)
    if len(names) > 1 and not call.flags.get("quiet"):
        all_names = names + [
            f"{container['name']} (init)" for container in pod["spec"].get("initContainers") or ()
        ]
        call.warn(f'Defaulted container "{names[0]}" out of: {", ".join(all_names)}')
    return str(names[0])
