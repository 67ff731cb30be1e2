"""The `kubectl debug` command: an ephemeral container in a pod, or a debugging pod on a node."""

from __future__ import annotations

import secrets
import time

from labkit.base.errors import CommandError
from labkit.base.files.text_files import describe_yaml_error, read_text
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import parse_labels, required_flag
from labkit.commands.kubectl.options import AT_LEAST_ONE
from labkit.commands.kubectl.patches import strategically_merged
from labkit.commands.kubectl.streams import attach_or_print_log

COMMANDS = (
    Command(
        "debug",
        "POD --image=IMAGE [--target=CONTAINER] [-- COMMAND...]",
        "Start a debugging container in a pod or on a node",
        "cmd.debug:debug",
        operands=AT_LEAST_ONE,
        flags="""\
    --image string             | The image of the debugging container
-c, --container string         | The name of the debugging container
    --target string            | Share the process namespace of this container
    --copy-to string           | Debug a copy of the pod, with this name
    --set-image list           | With --copy-to, change images: CONTAINER=IMAGE or *=IMAGE
    --share-processes          | With --copy-to, share one process namespace (default true)
    --same-node                | With --copy-to, run the copy on the same node
    --keep-labels              | With --copy-to, keep the labels, so that Services select the copy
    --replace                  | With --copy-to, delete the original pod
    --profile string           | Privileges: general, baseline, restricted, netadmin or sysadmin
    --custom string            | A JSON or YAML file with more fields for the container
    --env list                 | Set an environment variable, as KEY=VALUE
    --image-pull-policy string | When to pull the image: Always, IfNotPresent or Never
    --attach                   | Attach to the debugging container once it starts
-i, --stdin                    | Pass standard input to the container
-t, --tty                      | Allocate a terminal (TTY) for the container
-q, --quiet                    | Print only the container's output, without notices
""",
    ),
)


_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
_START_TIMEOUT_S = 60.0
_PROFILES: dict[str, JsonDict] = {
    "legacy": {},
    "baseline": {},
    "general": {"capabilities": {"add": ["SYS_PTRACE"]}},
    "restricted": {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    },
    "netadmin": {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}},
    "sysadmin": {"privileged": True},
}
"""The debugging container's security context for each `--profile`."""


def debug(call: Call) -> int:
    """Run `kubectl debug`."""
    flags = call.flags
    kind, name = call.single_resource(
        [call.args[0] if "/" in call.args[0] else f"pod/{call.args[0]}"]
    )
    if kind.plural == "nodes":
        return _debug_node(call, kind.path("", name))
    if kind.plural != "pods":
        raise CommandError(
            f"error: this client cannot debug a {kind.kind}", hint="name one of its pods"
        )
    path = kind.path(call.namespace, name)
    pod = call.client.get(path)
    if flags["copy-to"]:
        return _debug_copy(call, path, pod)
    for flag in ("set-image", "same-node", "keep-labels", "replace"):
        if flags[flag]:
            raise CommandError(f"error: --{flag} may only be used with --copy-to")
    required_flag(call, "image")
    container = flags["container"] or _default_name(call)
    if flags["target"] and not flags["quiet"]:
        call.warn(
            f'Targeting container "{flags["target"]}". If you don\'t see processes from this '
            "container it may be because the container runtime doesn't support this feature."
        )
    ephemeral = _container(call, container)
    if flags["target"]:
        ephemeral["targetContainerName"] = flags["target"]
    existing = pod["spec"].get("ephemeralContainers") or []
    if any(other["name"] == container for other in existing):
        raise CommandError(
            f'error: container "{container}" exists already', hint="choose another name with -c"
        )
    body = {"spec": {"ephemeralContainers": [*existing, ephemeral]}}
    content_type = "application/strategic-merge-patch+json"
    call.write(
        "PATCH", f"{path}/ephemeralcontainers", body, content=content_type, manager="kubectl-debug"
    )
    return _attach_if_requested(call, path, container, "ephemeralContainerStatuses")


def _debug_copy(call: Call, path: str, pod: JsonDict) -> int:
    """Create a copy of a pod with another container, other images or another command."""
    flags, spec = call.flags, pod["spec"]
    command = [*call.args[1:], *(call.after or ())]
    if flags["target"]:
        raise CommandError("error: --target is incompatible with --copy-to. Use --share-processes")
    if not (flags["image"] or flags["set-image"] or command):
        raise CommandError("error: you must specify --image, --set-image or command arguments")
    containers = {container["name"]: container for container in spec["containers"]}
    _prepare_containers(containers, parse_labels(",".join(flags["set-image"])))
    name = flags["container"]
    if name in containers:
        changes = _container(call, name)
        if not flags["image"]:
            del changes["image"]
        if command:
            containers[name].pop("args", None)
        containers[name] |= changes
    elif flags["image"]:
        name = name or _default_name(call)
        spec["containers"].append(_container(call, name))
        spec["shareProcessNamespace"] = flags["share-processes"]
    elif name or command or flags["stdin"] or flags["attach"]:
        raise CommandError("error: you must specify an existing container or a new image")
    if flags.given("share-processes"):
        spec["shareProcessNamespace"] = flags["share-processes"]
    spec.pop("ephemeralContainers", None)
    if not flags["same-node"]:
        spec.pop("nodeName", None)
    metadata = {"name": flags["copy-to"]}
    if flags["keep-labels"]:
        metadata["labels"] = pod["metadata"].get("labels")
    pods = path.rpartition("/")[0]
    copy = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    call.write("POST", pods, copy, manager="kubectl-debug")
    if flags["replace"]:
        call.write("DELETE", path, {"gracePeriodSeconds": 0})
    return _attach_if_requested(call, f"{pods}/{flags['copy-to']}", name, "containerStatuses")


def _prepare_containers(containers: dict[str, JsonDict], images: dict[str, str]) -> None:
    """Apply `--set-image` to a copy's containers, and remove the probes that could restart them."""
    if unknown := sorted(images.keys() - containers.keys() - {"*"}):
        raise CommandError(f'error: unable to find container named "{unknown[0]}"')
    for name, container in containers.items():
        container["image"] = images.get(name) or images.get("*") or container["image"]
        for probe in ("livenessProbe", "readinessProbe", "startupProbe"):
            container.pop(probe, None)


def _debug_node(call: Call, path: str) -> int:
    """Create a pod in the node's host namespaces, with the node's filesystem at /host."""
    required_flag(call, "image")
    node = call.client.get(path)["metadata"]["name"]
    name, container = f"node-debugger-{node}-{_suffix()}", call.flags["container"] or "debugger"
    host_mount = {"mountPath": "/host", "name": "host-root"}
    debugger = _container(call, container)
    debugger["volumeMounts"] = [host_mount, *debugger.get("volumeMounts", ())]
    value = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": {
            "containers": [debugger],
            "hostIPC": True,
            "hostNetwork": True,
            "hostPID": True,
            "nodeName": node,
            "restartPolicy": "Never",
            "tolerations": [{"operator": "Exists"}],
            "volumes": [{"name": "host-root", "hostPath": {"path": "/"}}],
        },
    }
    if not call.flags["quiet"]:
        call.out(f"Creating debugging pod {name} with container {container} on node {node}.")
    pods = f"/api/v1/namespaces/{call.namespace}/pods"
    call.write("POST", pods, value, manager="kubectl-debug")
    return _attach_if_requested(call, f"{pods}/{name}", container, "containerStatuses")


def _default_name(call: Call) -> str:
    name = "debugger-" + _suffix()
    if not call.flags["quiet"]:
        call.warn(f"Defaulting debug container name to {name}.")
    return name


def _suffix() -> str:
    return "".join(secrets.choice(_LETTERS) for _ in range(5))


def _container(call: Call, name: str) -> JsonDict:
    flags = call.flags
    container: JsonDict = {
        "name": name,
        "image": flags["image"],
        "terminationMessagePolicy": "File",
    }
    container["imagePullPolicy"] = flags["image-pull-policy"] or "IfNotPresent"
    profile = flags["profile"] or "legacy"
    if profile not in _PROFILES:
        raise CommandError(
            f"error: unknown profile: {profile}", hint=f"choose one of: {', '.join(_PROFILES)}"
        )
    if _PROFILES[profile]:
        container["securityContext"] = _PROFILES[profile]
    if command := [*call.args[1:], *(call.after or ())]:
        container["command"] = command
    if flags["env"]:
        pairs = (assignment.partition("=") for assignment in flags["env"])
        container["env"] = [{"name": key, "value": text} for key, _, text in pairs]
    if flags["stdin"]:  # without a TTY there is no reattaching, so stdin closes with ours
        container |= {"stdin": True, "stdinOnce": not flags["tty"]}
    container |= {"tty": True} if flags["tty"] else {}
    return strategically_merged(container, _custom_profile(call)) if flags["custom"] else container


def _custom_profile(call: Call) -> JsonDict:
    """Read the partial container spec of `--custom`. Raises CommandError."""
    import yaml

    from labkit.base.files.yaml_loader import load_only_document

    name = call.flags["custom"]
    invalid = f"error: {name} does not contain a valid container spec"
    text = read_text(call.cwd / name, name)
    try:
        profile = load_only_document(text)
    except yaml.YAMLError as error:
        raise CommandError(f"{invalid}: {describe_yaml_error(error, text)}") from None
    if not isinstance(profile, dict):
        raise CommandError(invalid, hint="write fields of a container, such as `env:`")
    if profile.keys() & {"name", "command", "image", "lifecycle", "volumeDevices"}:
        raise CommandError(
            "error: name, command, image, lifecycle and volume devices are not modifiable via "
            "custom profile"
        )
    return profile


def _attach_if_requested(call: Call, path: str, container: str, field: str) -> int:
    """Attach to the new container if `--stdin` or `--attach` is set."""
    if not (call.flags["stdin"] or call.flags["attach"]):
        return 0
    pod = _wait_started(call, path, container, field)
    return attach_or_print_log(call, pod, container)


def _wait_started(call: Call, path: str, container: str, field: str) -> JsonDict:
    """Wait for the new container to start and return the pod.

    Raises CommandError with the container's waiting message on timeout.
    """
    deadline, reason = time.monotonic() + _START_TIMEOUT_S, ""
    while time.monotonic() < deadline:
        pod: JsonDict = call.client.get(path)
        for status in pod["status"].get(field) or ():
            state = status.get("state") or {}
            if status["name"] == container and ("running" in state or "terminated" in state):
                return pod
            if status["name"] == container:
                reason = (state.get("waiting") or {}).get("message") or reason
        time.sleep(0.1)
    raise CommandError(
        f"error: timed out waiting for the condition{f': {reason}' if reason else ''}"
    )
