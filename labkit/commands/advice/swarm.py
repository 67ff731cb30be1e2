# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Advice on Swarm's commands, and on objects that are on another engine of the lab."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from shlex import quote

from labkit.base.variables import ENVIRONMENT
from labkit.client import Client
from labkit.client.diagnosis.docker_facts import STACK
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Subject
from labkit.client.diagnosis.patterns import closest, first_match
from labkit.client.node_contexts import node_address, node_contexts
from labkit.commands.advice.builds import read_start
from labkit.commands.advice.state import exit_advice, findings_at, first_advice
from labkit.commands.advice.typed_line import TypedLine
from labkit.commands.docker.swarm.routing import managers_elsewhere
from labkit.commands.explain.swarm import task_failure

_NODES_MAX = 10
_MESSAGES = (
    (r"Worker nodes can't be used", "a worker only runs tasks: send this to a manager, with `--context NAME`"),
    (r"is not a swarm manager\. Use", "this engine is in no swarm: `%swarm status` names the managers of an existing one, for `--context NAME`, and `%docker swarm init` creates one"),
    (r"is already part of a swarm", "this engine is in a swarm already; to run this on another node, add `--context NAME`"),
    (r"attempting to leave the swarm on a node that is participating as a manager", "demote a manager before it leaves (`%docker node demote NAME`); the last one needs `--force`, which ends the swarm"),
    (r"is not down and can't be removed", "the node must leave first: `%docker --context NAME swarm leave`, then remove it once it is Down"),
    (r"is a cluster manager and is a member", "demote it first: `%docker node demote NAME`"),
    (r"attempting to demote the last manager", "a swarm needs a manager: `%docker node promote` another node first"),
    (r"invalid join token|valid join token is necessary", "`%docker swarm join-token worker` on a manager prints the whole command, with the token"),
    (r"The swarm does not have a leader", "more than half of the managers must reach each other: `%swarm status` shows which are up"),
    (r"invalid scale specifier '([^'=]+)'", "an equals sign joins the service and the number: `%docker service scale {0}=3`"),
    (r"(?:scale|replicas) can only be used with replicated", "a global service runs one task on each node, so it has no number of replicas"),
    (r"service mode change is not allowed", "a service keeps its mode: remove it and create it again"),
    (r"service (\S+) already exists", "`%docker service update … {0}` changes it, and `%docker service rm {0}` removes it"),
    (r"(secret|config) \S+ already exists|only updates to Labels are allowed()", "secrets and configs never change: create one with a new name, and update the service to use it"),
    (r"(secret|config) not found: (\S+)", "create it first: `%docker {0} create {1} FILE`"),
    (r"(secret|config) '(\S+)' is in use by the following services?: ([\w.-]+)", "take it from the service first: `%docker service update --{0}-rm {1} {2}`"),
    (r"network \S+ is in use by (?:service|task)", "remove the services on it first; their tasks take a few seconds to end"),
    (r"error reading from .*: no such file", "the last argument is a file that holds the value, not the value; `-` reads it from the body of a `%%docker` cell"),
    (r"port '(\d+)' is already in use by service '(\S+)'", "the routing mesh gives port {0} to {1} on every node: publish another port"),
    (r"constraint expected one operator", "a constraint compares with `==` or `!=`, as in `node.role==manager`"),
    (r"not manually attachable", "only services may join this overlay; for containers, create it with `--attachable`"),
    (r"cannot be used with services|not in the right scope", "a bridge network exists on one node only; a service needs `%docker network create -d overlay NAME`"),
    (r"Specify a Compose file", "a stack has no default file: `%docker stack deploy -c compose.yaml NAME`"),
    (r"[Nn]othing found in stack", "`%docker stack ls` lists the stacks"),
    (r"does not have a previous spec", "this service has no earlier version to return to: a rollback undoes the last update, once"),
    (r"node (\S+) not found|[Nn]o such node: (\S+)", "the swarm has no node {0}: `%docker node ls` lists them"),
)  # fmt: skip


def _engine_of(node: str, engine: EngineEvidence) -> EngineEvidence:
    selection = engine.client.selection
    return EngineEvidence(partial(Client, selection, node_address(node, selection.paths)))


def _manager(engine: EngineEvidence) -> EngineEvidence:
    """Return the engine that Swarm's commands go to."""
    for node in managers_elsewhere(engine.client):
        if node["status"] == "running":
            return _engine_of(node["name"], engine)
    return engine


def advise_on_swarm(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Return advice for a failed line that concerns a swarm, or None."""
    if "update paused" in error:
        return explain_tasks(line, engine)
    for rule in (missing_service, on_another_node, explain_ignored_env_file):
        if advice := rule(line, error, engine):
            return advice
    return first_match(_MESSAGES, error)


def explain_ignored_env_file(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    """Explain a stack file's variable that only .env sets."""
    if line.verb != "stack deploy" or "swarm manager" in error:
        return None
    for file in map(Path, line.flags.get("compose-file") or ()):
        defined = re.findall(r"(?m)^(?:export )?(\w+)=", read_start(file.parent / ".env"))
        for name in re.findall(r"(?<!\$)\$\{?(\w+)\b(?!:?-)", read_start(file)):
            if name in defined and name not in ENVIRONMENT:
                return f"unlike Compose, `stack deploy` does not read .env, so {name} is empty: set it in the environment first"
    return None


def missing_service(_: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain a service's name that is misspelt, or is given for a container's."""
    missing = re.search(
        r"(?i)no such (?:task or )?(service|container): (\S+)|service (\S+) not found", error
    )
    if missing is None:
        return None
    name = missing[2] or missing[3]
    services = [service["Spec"]["Name"] for service in _manager(engine).get("/services")]
    if missing[1] == "container" and name in services:
        return (
            f"{name} is a service, not a container: use `%docker service logs`, `scale` or `rm`. "
            f"`%docker service ps {quote(name)}` shows the nodes of its containers"
        )
    if missing[1] == "container":
        return None
    for service in services:
        if service.endswith(f"_{name}"):
            return f"a stack puts its name before those of its services: {service}"
    similar = closest(name, services)
    return f"did you mean {similar}?" if similar else "`%docker service ls` lists the services"


def on_another_node(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain a container or network that another engine of the lab has."""
    missing = re.search(
        r"No such (container): ([\w.-]+)(?!\S)|(network) ([\w.-]+) not found", error
    )
    if missing is None:
        return None
    kind, name = filter(None, missing.groups())
    if line.verb.startswith("service "):
        return f"the swarm has no network {name}, and a service needs an overlay: `%docker network create -d overlay NAME`"
    path = f"/networks/{name}" if kind == "network" else f"/containers/{name}/json"
    for node in list(node_contexts(engine.client.selection.paths))[:_NODES_MAX]:
        if engine.client.lab_node not in ("", node) and _engine_of(node, engine).get(path):
            return f"each node has its own engine, and this {kind} is on {node}: `%docker --context {node} {line.path} …`"
    return None


def explain_tasks(line: TypedLine, engine: EngineEvidence) -> str | None:
    """Return why the services that a line shows or changes lack running tasks, or None."""
    manager = _manager(engine)
    names = [operand.partition("=")[0] for operand in line.operands]
    if line.verb == "service create":
        names = [line.flags["name"]]
    for service in manager.get("/services", status=True):
        spec, status = service["Spec"], service.get("ServiceStatus") or {}
        is_meant = (
            not names or spec["Name"] in names or (spec.get("Labels") or {}).get(STACK) in names
        )
        is_job = any(mode.endswith("Job") for mode in spec["Mode"])
        if (
            is_meant
            and not is_job
            and status.get("RunningTasks", 0) < status.get("DesiredTasks", 0)
        ):
            rules = partial(task_failure, name=spec["Name"])
            findings = findings_at(manager, Subject("service", spec["Name"]), rules)
            if advice := exit_advice(findings[1:], [DockerKind.UNEXPLAINED_EXIT]) or first_advice(
                findings
            ):
                return advice
    return None
