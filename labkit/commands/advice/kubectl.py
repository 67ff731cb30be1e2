# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Advice after a `%kubectl` line.

Every line in a terminal passes `explain_output`, so a rule imports what examines a cluster only once
it applies.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from itertools import takewhile
from shlex import join, quote

from labkit.base.kubeapi.gateway_api import GATEWAY_RESOURCES, INSTALL_HINT
from labkit.client.diagnosis.patterns import closest, first_match
from labkit.client.selection import Selection
from labkit.client.targets.selection import selected_cluster
from labkit.commands.advice.kube_objects import advice_on_pod
from labkit.commands.advice.typed_line import (
    TypedLine,
    advise_on_syntax,
    explain_missing_file,
)
from labkit.commands.explain import RuleGuard
from labkit.records.help_policy import Help

_Kubectl = Callable[[Sequence[str]], str]
"""A function that runs kubectl and returns its standard output."""

_GET = "`%kubectl get pods` lists Pods, and `%kubectl get all` the common kinds"
_SYNONYMS = {
    **dict.fromkeys(("ps", "ls", "list", "show", "pods", "pod", "status"), _GET),
    **dict.fromkeys(("rm", "remove"), "`%kubectl delete KIND NAME` removes an object"),
    "inspect": "`%kubectl describe KIND NAME` and `%kubectl get KIND NAME -o yaml` show an object",
    "restart": "restart belongs to rollout: `%kubectl rollout restart deployment NAME`",
    "deploy": "`%kubectl create deployment` and `%kubectl apply -f FILE` create a Deployment",
}
_COMMON_KINDS = "pods,deployments,statefulsets,daemonsets,jobs,services,configmaps,secrets"
_KIND_NAMES = re.compile(r"(pod|deployment|statefulset|daemonset|job|service)s?|deploy|svc|po")
_GATEWAY_KINDS = {
    *(resource.partition(".")[0] for resource in GATEWAY_RESOURCES),
    *(kind.lower() for kind, _ in GATEWAY_RESOURCES.values()),
}
_COLUMNS = "custom-columns=K:.kind,NS:.metadata.namespace,N:.metadata.name"


_OTHER_TARGET = re.compile(r"--(kubeconfig|context|cluster|server|as)\b")
# Patterns for a command, a colon and its error.
_MESSAGES: tuple[tuple[str, str], ...] = (
    (r"^get: .*unknown flag: --all\n", "`get` lists all objects of the namespace; `-A` includes the other namespaces"),
    (r"^run: .*unknown flag: --replicas", "`run` creates one Pod; for replicas, use `%kubectl create deployment`"),
    (r"^(?:run|create): .*unknown flag: --name\n", "the name is no option: it is the first word after the command"),
    (r"^run: .*unknown shorthand flag: '[dpe]'", "that option is docker’s: a Pod runs in the background anyway, `--env` sets a variable, and a Service or `port-forward` opens a port"),
    (r"^create: .*unknown flag: --env", "create it first, then `%kubectl set env deployment/NAME KEY=VALUE`"),
    (r'^create: .*"image" not set', "name the image with `--image IMAGE`"),
    (r"couldn't find port via --port", "its containers declare no port, so name the Service’s: `--port 80`"),
    (r'^create[\s\S]*?(?:namespaces|persistentvolumeclaims|persistentvolumes) "(\S+)" already exists', "this command only creates: use {0} as it is, or change it with `apply` or `edit`. Deleting it would delete what it holds"),
    (r'^(?:create|run|expose)[\s\S]*?(\w+)\S* "(\S+)" already exists', "this command only creates: change {1} with `apply`, `set` or `edit`, or `%kubectl delete {0} {1}` first"),
    (r"^scale: .*could not find the requested resource", "only a Deployment, ReplicaSet or StatefulSet has replicas to scale"),
    (r"no rollout history found|unable to find specified revision", "there is no such earlier revision: only a change to the Pod template makes one, as `rollout history` shows"),
    (r"^rollout \w+: .*(?:Pod\b|pods \S+ \w+ is not supported)", "a rollout belongs to a Deployment, StatefulSet or DaemonSet, not to a Pod"),
    (r"at least one image update is required", "name the container too: `CONTAINER=IMAGE`"),
    (r"at least one (label|annotation) update is required", "write the {0} as `KEY=VALUE`, or `KEY-` to remove it"),
    (r"unable to parse requirement|invalid selector: ", "a selector is written `KEY=VALUE`, and commas join several: `app=web,tier=db`"),
    (r"--overwrite is false", "the key exists: add `--overwrite` to replace its value"),
    (r"invalid literal source", "each value needs a key: `--from-literal KEY=VALUE`"),
    (r'output format "yml"', "write `-o yaml`"),
    (r"declare no controller", "nothing would recreate these Pods on another node; `--force` deletes them for good"),
    (r"cannot delete DaemonSet-managed", "a DaemonSet’s Pods stay on their node: add `--ignore-daemonsets`"),
    (r"previous terminated container .* not found", "the container has not restarted, so it has no previous log: leave out `--previous`"),
    (r"container (\S+) is not valid for pod (\S+)", "the Pod has no container {0}: `%kubectl describe pod {1}` lists them"),
    (r"must specify at least one command", "name the program after `--`: `%kubectl exec -it POD -- sh`"),
)  # fmt: skip
# The same, for errors that tell more about the cluster than about the line.
_REFUSALS = (
    (r"does not have a service port (\d+)", "in `LOCAL:REMOTE`, the second number must be a `port` of the Service, and {0} is none"),
    (r'User "(\S+)" cannot (\w+) resource "(\S+)".* at the cluster scope', "no role that is bound to {0} allows {1} on {2} in the whole cluster. If one namespace will not do, it needs a ClusterRole with just that rule, and a ClusterRoleBinding"),
    (r'User "(\S+)" cannot (\w+) resource "(\S+)"', "no role that is bound to {0} allows {1} on {2} there: it needs a Role and a RoleBinding"),
)  # fmt: skip


def explain_error(
    line: TypedLine, error: str, kubectl: _Kubectl, selection: Selection
) -> str | None:
    """Return advice for a line that printed `error`."""
    messages = _MESSAGES
    rules: list[Callable[[TypedLine, str, _Kubectl], str | None]]
    rules = [_unknown_kind, _mistyped_object, _missing_container, _typed_program]
    if selection.help.allows(Help.DIAGNOSIS):
        messages += _REFUSALS
        rules = [_unknown_kind, _missing_object, _missing_container]
        rules += [partial(_process, selection), partial(_stopped_pod, selection)]
    advice = _missing_word(line, error) or first_match(messages, f"{line.verb}: {error}")
    advice = advice or advise_on_syntax(line, error, _SYNONYMS) or _operands(line, error)
    # The line's own target may be another cluster, about which this one says nothing.
    if advice or _OTHER_TARGET.search(line.text):
        return advice
    with RuleGuard():
        for rule in rules:
            advice = advice or rule(line, error, kubectl)
    return advice


def explain_output(
    line: TypedLine, output: str, kubectl: _Kubectl, selection: Selection
) -> str | None:
    """Return a remark on a line that succeeded, or None."""
    if _OTHER_TARGET.search(line.text):
        return None
    with RuleGuard():
        if line.verb.startswith(("run", "create")) and "--" in line.args:
            return _option_after_dashes(line)
        if line.verb == "logs":
            connection = _logged_connection(selection, line, output)
            return connection or _stopped_pod(selection, line, output, kubectl)
        if empty := re.search(r"No resources found in (\S+) namespace", output):
            names = re.findall(r"/(\S+)", kubectl(["get", "namespaces", "-o", "name"]))
            if names and empty[1] not in names:
                if not selection.help.allows(Help.DIAGNOSIS):
                    return f"there is no namespace {empty[1]}: `%kubectl get namespaces` lists them"
                return f"there is no namespace {empty[1]}; the cluster has {', '.join(names[:10])}"
    return None


def _option_after_dashes(line: TypedLine) -> str | None:
    if any(arg.startswith("--dry-run=") for arg in line.args[line.args.index("--") :]):
        return "everything after `--` is the container’s command, so this was no dry run: delete the object, and put kubectl’s options before `--`"
    return None


def _namespace(line: TypedLine) -> list[str]:
    name = line.flags.get("namespace") or line.options.get("namespace")
    return ["-n", name] if name else []


def _stopped_pod(
    selection: Selection, line: TypedLine, output: str, kubectl: _Kubectl
) -> str | None:
    if line.verb not in ("logs", "exec", "port-forward") or "command terminated" in output:
        return None
    # Of the Pods of a selector or a workload, the server may name one.
    names = [*re.findall(r'in pod "(\w[\w.-]*)" is waiting to start', output), *line.operands]
    if not names:
        return None
    name = names[0] if "/" in names[0] else f"pod/{names[0]}"
    obj = json.loads(kubectl(["get", name, *_namespace(line), "-o", "json"]) or "{}")
    if obj.get("kind") != "Pod":
        labels = obj.get("spec", {}).get("selector", {}).get("matchLabels")
        if not labels:  # the object does not exist, or is not a workload
            return None
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        pods = kubectl(["get", "pods", "-l", selector, *_namespace(line), "-o", "json"])
        items = json.loads(pods or "{}").get("items", [])
        if len(items) != 1:  # of several, the line's Pod is not known
            return None
        obj = {"kind": "Pod", **items[0]}
    if "completed pod" in output:
        return "exec needs a running container, and this Pod has ended: its output is in `logs`"
    cluster = selected_cluster(selection)
    if cluster is None:
        return None
    has_read_log = line.verb == "logs" and bool(output.strip())
    with closing(cluster.client):
        advice = advice_on_pod(cluster.client, obj, has_read_log=has_read_log)
    if not advice and re.search("is waiting to start: (ContainerCreating|PodInitializing)", output):
        return "the Pod has not started yet: `describe` shows why"
    return advice and advice.replace("`kubectl ", "`%kubectl ")


def _process(selection: Selection, line: TypedLine, error: str, _: _Kubectl) -> str | None:
    """Explain the failure of a command in a Pod."""
    is_refused = re.search(r"(?m)^(error: |Error from server|The Pod )", error)
    has_run = re.search("terminated|OCI runtime", error) or (line.verb == "run" and not is_refused)
    if line.verb not in ("exec", "run") or not has_run:
        return None
    from labkit.client.diagnosis.collect import Facts
    from labkit.client.diagnosis.mentions import variables_of
    from labkit.client.diagnosis.processes import Process, explain_failure
    from labkit.commands.advice.connections import explain_pod_connection, explain_removed_pod

    name, *argv = line.operands
    with Facts(selection) as facts:
        if advice := explain_failure(Process(argv, error, offline_managers=facts.offline_managers)):
            return advice
    namespace, command = "".join(_namespace(line)[1:]), " ".join(argv)
    if line.verb == "run" and line.flags.get("rm"):
        labels = variables_of((line.flags.get("labels") or f"run={name}").split(","))
        metadata = {"name": name, "namespace": namespace, "labels": labels}
        return explain_removed_pod(metadata, command, error, selection)
    return explain_pod_connection(
        name if "/" in name else f"pod/{name}", namespace, command, error, selection
    )


def _typed_program(line: TypedLine, error: str, _: _Kubectl) -> str | None:
    """Explain that a Pod lacks the program that an `exec` names."""
    from labkit.client.diagnosis.processes import Process, explain_failure, missing_program

    if line.verb != "exec" or missing_program(error) not in line.operands[1:2]:
        return None
    return explain_failure(Process(line.operands[1:], error))


def _logged_connection(selection: Selection, line: TypedLine, log: str) -> str | None:
    from labkit.client.diagnosis.mentions import may_name_destination

    if not line.operands:  # a selector chose the Pods
        return None
    name = line.operands[0] if "/" in line.operands[0] else f"pod/{line.operands[0]}"
    last_lines = "\n".join(log.splitlines()[-3:])
    if not may_name_destination(last_lines):
        return None
    from labkit.commands.advice.connections import explain_pod_connection

    with RuleGuard():
        return explain_pod_connection(
            name, "".join(_namespace(line)[1:]), "", last_lines, selection
        )
    return None


def _missing_word(line: TypedLine, error: str) -> str | None:
    """Explain a flag that is unknown only because a word before it is missing."""
    if line.verb == "create" and list(line.args[:1]) == ["pod"]:
        return "`%kubectl run NAME --image IMAGE` creates a Pod"
    if not re.search(r"unknown (shorthand )?flag", error):
        return None
    words = list(takewhile(lambda arg: not arg.startswith("-"), line.args))
    if line.verb == "exec" and len(words) > 1 and "--" not in line.args:
        return f"`--` comes before the command: `{join([words[0], '--', *line.args[1:]])}`"
    if line.verb == "create" and words:
        types = ", ".join(name for name, _ in line.tree.children(f"create {words[0]}"))
        if types:
            return f"the type comes between `{words[0]}` and the name: one of {types}"
    return None


def _operands(line: TypedLine, error: str) -> str | None:
    operands = line.operands
    if path := re.search(r'the path "(.+)" does not exist', error):
        return explain_missing_file(path[1])
    if line.verb == "run" and '"image" not set' in error and len(operands) == 2:
        return (
            f"the image is an option: `%kubectl run {join([operands[0], '--image', operands[1]])}`"
        )
    if line.verb == "run" and '"image" not set' in error and len(operands) == 1:
        return f"{operands[0]} is the Pod’s name; the image is an option: `--image IMAGE`"
    if line.verb == "scale" and '"replicas" not set' in error and operands[-1:] != []:
        count = operands[-1] if operands[-1].isdecimal() else "N"
        return f"the number of Pods is an option: `--replicas {count}`"
    if line.verb == "exec" and "exec [POD] -- [COMMAND]" in error and len(operands) > 1:
        return f"`--` comes before the command: `{join([operands[0], '--', *operands[1:]])}`"
    if not operands or line.flags.given("filename"):
        return None
    if line.verb in ("apply", "create", "delete") and re.search(r"\.(ya?ml|json)$", operands[0]):
        return f"`-f` names a file: `%kubectl {line.path} -f {quote(operands[0])}`"
    is_pair = len(operands) > 1 and _KIND_NAMES.fullmatch(operands[0])
    if line.verb in ("logs", "exec", "attach", "port-forward") and is_pair and "not found" in error:
        return f"{line.path} takes a Pod’s name, or KIND/NAME: `{quote('/'.join(operands[:2]))}`"
    return None


def _find(kubectl: _Kubectl, kinds: str, name: str) -> list[tuple[str, str]]:
    """Return the kind and namespace of each object of that name."""
    selector = f"--field-selector=metadata.name={name}"
    rows = kubectl(["get", kinds, "-A", selector, "--no-headers", "-o", _COLUMNS]).splitlines()
    return [(row[0].lower(), row[1]) for row in map(str.split, rows) if len(row) == 3]


def _unknown_kind(line: TypedLine, error: str, kubectl: _Kubectl) -> str | None:
    unknown = re.search(r'doesn\'t have a resource type "([^"]+)"', error)
    if unknown is None:
        return None
    name = unknown[1]
    if objects := _find(kubectl, _COMMON_KINDS, name):
        kinds = " or ".join(f"`{kind} {quote(name)}`" for kind in dict(objects))
        return f"{line.path} needs the kind before the name: {kinds}"
    plurals = [row.partition(".")[0] for row in kubectl(["api-resources", "-o", "name"]).split()]
    kind = name.lower().partition(".")[0]
    if kind in _GATEWAY_KINDS and "gatewayclasses" not in plurals:
        return INSTALL_HINT
    if similar := closest(name, [*plurals, *(plural.removesuffix("s") for plural in plurals)]):
        return f"did you mean `{similar}`?"
    return f"“{name}” was read as a kind of object: `%kubectl api-resources` lists the kinds"


def _missing_object(line: TypedLine, error: str, kubectl: _Kubectl) -> str | None:
    missing = re.search(r'\(NotFound\): ([\w.-]+) "([^"]+)" not found', error)
    if missing is None or missing[2] not in line.text:
        return None
    resource, name = missing.groups()
    if namespaces := [namespace for _, namespace in _find(kubectl, resource, name)]:
        return f"it is in another namespace: add `-n {quote(namespaces[0])}`"
    listing = kubectl(["get", resource, "-o", "name", *_namespace(line)])
    names = [row.partition("/")[2] for row in listing.split()]
    if generated := next((other for other in names if other.startswith(f"{name}-")), None):
        if resource != "pods":
            return f"did you mean {generated}?"
        return f"a name must be complete, with the part that was generated: {generated}"
    if similar := closest(name, names):
        return f"did you mean {similar}?"
    if others := _find(kubectl, _COMMON_KINDS, name):
        return f"there is a {others[0][0]} named {name}, but it is not one of the {resource}"
    return None


def _mistyped_object(line: TypedLine, error: str, kubectl: _Kubectl) -> str | None:
    """Explain a missing object as far as it cannot be an incident's fault that it is missing.

    A manifest may name the wrong ConfigMap or namespace, but it does not name a workload.
    """
    is_workload = re.search(r"\(NotFound\): (pods|\w+\.(apps|batch)) ", error)
    if is_workload:
        return _missing_object(line, error, kubectl)
    missing = re.search(r'\(NotFound\): ([\w.-]+) "([^"]+)" not found', error)
    if missing is None or missing[2] not in line.text:
        return None
    place = "" if _namespace(line) or missing[1] == "namespaces" else " -A"
    return f"`{join(['%kubectl', *_namespace(line), 'get', missing[1]])}{place}` lists those that exist"


def _missing_container(line: TypedLine, error: str, kubectl: _Kubectl) -> str | None:
    target = [operand for operand in line.operands if "=" not in operand]
    if line.verb != "set image" or "unable to find container named" not in error or not target:
        return None
    namespace = _namespace(line)
    names = kubectl(["get", *target, *namespace, "-o", "jsonpath={..containers[*].name}"]).split()
    return f"before the `=` stands a container’s name: {', '.join(names)}" if names else None
