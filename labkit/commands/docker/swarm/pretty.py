"""The `inspect` commands of Swarm objects, which print JSON or, with `--pretty`, readable text."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_binary_size, format_duration
from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import Json
from labkit.commands.docker.swarm.lookup import get_object, self_id
from labkit.commands.docker.swarm.timestamps import pretty_time
from labkit.commands.docker.system.inspect import inspect_objects

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


Lines = Iterator[str]


def _inspect(call: Call, kind: str, describe: Callable[[Json], Iterable[str]], **query: str) -> int:
    def fetch(reference: str) -> Any:
        if kind == "nodes" and reference == "self":
            reference = self_id(call)
        try:
            return call.client.request("GET", f"/{kind}/{reference}", query=query).json()
        except LabkitError as error:
            if kind == "services" and getattr(error, "status", 0) == 404:
                raise CommandError(f"no such service: {reference}") from None
            raise

    if not call.flags["pretty"]:
        return inspect_objects(call, fetch)
    if call.flags["format"] and kind == "services":
        raise CommandError("--format is incompatible with human friendly format")
    for reference in call.args:
        call.surface.out(for_terminal("\n".join(describe(fetch(reference)))) + "\n")
    return 0


def services(call: Call) -> int:
    """Show the details of services."""

    def describe(service: Json) -> Lines:
        names = {}
        for network in service["Spec"]["TaskTemplate"].get("Networks") or ():
            target = network["Target"]
            names[target] = get_object(call, "networks", target)["Name"]
        return _service(service, names)

    return _inspect(call, "services", describe, insertDefaults="true")


def nodes(call: Call) -> int:
    """Show the details of nodes."""
    return _inspect(call, "nodes", _node)


def secrets(call: Call) -> int:
    """Show the details of secrets, without their data."""
    return _inspect(call, "secrets", _secret)


def configs(call: Call) -> int:
    """Show the details of configs."""
    return _inspect(call, "configs", _config)


def _labels(labels: Mapping[str, str] | None, mark: str) -> Lines:
    if labels:
        yield "Labels:"
        for key, value in sorted(labels.items()):
            yield f"{mark}{key}={value}" if value else f"{mark}{key}"


# -- nodes, secrets, configs ---------------------------------------------------------------------


def _node(node: Json) -> Lines:
    spec, description, status = node["Spec"], node["Description"], node["Status"]
    yield f"ID:\t\t\t{node['ID']}"
    if spec.get("Name"):
        yield f"Name:\t\t\t{spec['Name']}"
    yield from _labels(spec.get("Labels"), " - ")
    yield f"Hostname:              \t{description.get('Hostname', '')}"
    yield f"Joined at:             \t{pretty_time(node['CreatedAt'])}"
    yield "Status:"
    yield f" State:\t\t\t{status['State'].capitalize()}"
    if status.get("Message"):
        yield f" Message:              \t{status['Message'].capitalize()}"
    yield f" Availability:         \t{spec['Availability'].capitalize()}"
    if status.get("Addr"):
        yield f" Address:\t\t{status['Addr']}"
    manager = node.get("ManagerStatus")
    if manager:
        yield "Manager Status:"
        yield f" Address:\t\t{manager['Addr']}"
        yield f" Raft Status:\t\t{manager['Reachability'].capitalize()}"
        yield f" Leader:\t\t{'Yes' if manager.get('Leader') else 'No'}"
    platform, resources = description.get("Platform") or {}, description.get("Resources") or {}
    yield "Platform:"
    yield f" Operating System:\t{platform.get('OS', '')}"
    yield f" Architecture:\t\t{platform.get('Architecture', '')}"
    yield "Resources:"
    yield f" CPUs:\t\t\t{resources.get('NanoCPUs', 0) // 10**9}"
    yield f" Memory:\t\t{format_binary_size(resources.get('MemoryBytes', 0))}"
    yield from _engine(description.get("Engine") or {})
    trust = description.get("TLSInfo") or {}
    if trust.get("TrustRoot"):
        yield "TLS Info:"
        yield f" TrustRoot:\n{trust['TrustRoot']}"
        yield f" Issuer Subject:\t{trust.get('CertIssuerSubject', '')}"
        yield f" Issuer Public Key:\t{trust.get('CertIssuerPublicKey', '')}"


def _engine(engine: Json) -> Lines:
    plugins: dict[str, list[str]] = {}
    for plugin in engine.get("Plugins") or ():
        plugins.setdefault(plugin["Type"], []).append(plugin["Name"])
    if plugins:
        yield "Plugins:"
        yield from (f" {kind}:\t\t{', '.join(names)}" for kind, names in sorted(plugins.items()))
    yield f"Engine Version:\t\t{engine.get('EngineVersion', '')}"
    if engine.get("Labels"):
        yield "Engine Labels:"
        yield from (f" - {key}={value}" for key, value in sorted(engine["Labels"].items()))


def _secret(secret: Json) -> Lines:
    spec = secret["Spec"]
    yield f"ID:              {secret['ID']}"
    yield f"Name:              {spec['Name']}"
    yield from _labels(spec.get("Labels"), " - ")
    yield f"Driver:            {(spec.get('Driver') or {}).get('Name', '')}"
    yield f"Created at:        {pretty_time(secret['CreatedAt'])}"
    yield f"Updated at:        {pretty_time(secret['UpdatedAt'])}"


def _config(config: Json) -> Lines:
    import base64

    spec = config["Spec"]
    yield f"ID:\t\t\t{config['ID']}"
    yield f"Name:\t\t\t{spec['Name']}"
    yield from _labels(spec.get("Labels"), " - ")
    yield f"Created at:            \t{pretty_time(config['CreatedAt'])}"
    yield f"Updated at:            \t{pretty_time(config['UpdatedAt'])}"
    yield "Data:"
    yield base64.b64decode(spec.get("Data") or "").decode(errors="replace")


# -- services ------------------------------------------------------------------------------------


def _service(service: Json, networks: Mapping[str, str]) -> Lines:
    spec = service["Spec"]
    template, container = spec["TaskTemplate"], spec["TaskTemplate"]["ContainerSpec"]
    yield f"\nID:\t\t{service['ID']}"
    yield f"Name:\t\t{spec['Name']}"
    yield from _labels(spec.get("Labels"), " ")
    yield from _mode(spec["Mode"])
    yield from _status(service.get("UpdateStatus") or {})
    yield "Placement:"
    yield from _placement(template.get("Placement") or {})
    for name, title in (("UpdateConfig", "Update"), ("RollbackConfig", "Rollback")):
        if spec.get(name):
            yield f"{name}:"
            yield from _rollout(spec[name], title)
    yield "ContainerSpec:"
    yield from _container(container)
    yield from _files(container)
    driver = template.get("LogDriver")
    if driver:
        yield "Log Driver:"
        if driver.get("Name"):
            yield f" Name:\t\t{driver['Name']}"
        if driver.get("Options"):
            yield " LogOpts:"
            yield from (
                f"  {key}:       {value}" for key, value in sorted(driver["Options"].items())
            )
        yield ""
    yield from _resources(template.get("Resources") or {})
    if networks:
        yield f"Networks: {' '.join(networks.values())} "
    endpoint = spec.get("EndpointSpec") or {}
    yield f"Endpoint Mode:\t{endpoint.get('Mode', 'vip')}"
    yield from _ports((service.get("Endpoint") or {}).get("Ports") or ())
    if container.get("Healthcheck"):
        yield from _health(container["Healthcheck"])
    yield ""


def _mode(mode: Json) -> Lines:
    if "Replicated" in mode:
        yield "Service Mode:\tReplicated"
        yield f" Replicas:\t{mode['Replicated'].get('Replicas', 1)}"
    else:
        yield "Service Mode:\tGlobal" if "Global" in mode else "Service Mode:"


def _status(status: Json) -> Lines:
    if not status:
        return
    yield "UpdateStatus:"
    yield f" State:\t\t{status['State']}"
    if status.get("StartedAt"):
        yield f" Started:\t{_ago(status['StartedAt'])}"
    if status.get("CompletedAt"):
        yield f" Completed:\t{_ago(status['CompletedAt'])}"
    yield f" Message:\t{status.get('Message', '')}"


def _ago(text: str) -> str:
    from labkit.commands.docker.formatter.rows import ago
    from labkit.commands.docker.swarm.timestamps import seconds_of

    return ago(seconds_of(text))


def _placement(placement: Json) -> Lines:
    if placement.get("Constraints"):
        yield f" Constraints:\t[{' '.join(placement['Constraints'])}]"
    if placement.get("Preferences"):
        spread = [
            f"spread={preference['Spread']['SpreadDescriptor']}"
            for preference in placement["Preferences"]
        ]
        yield f" Preferences:   [{' '.join(spread)}]"
    if placement.get("MaxReplicas"):
        yield f" Max Replicas Per Node:   {placement['MaxReplicas']}"


def _rollout(config: Json, title: str) -> Lines:
    yield f" Parallelism:\t{config.get('Parallelism', 0)}"
    if config.get("Delay"):
        yield f" Delay:\t\t{format_duration(config['Delay'])}"
    yield f" On failure:\t{config.get('FailureAction', 'pause')}"
    if config.get("Monitor"):
        yield f" Monitoring Period: {format_duration(config['Monitor'])}"
    yield f" Max failure ratio: {config.get('MaxFailureRatio', 0):g}"
    yield f" {f'{title} order:':<18} {config.get('Order', 'stop-first')}"


def _container(container: Json) -> Lines:
    yield f" Image:\t\t{container['Image']}"
    for name, key in (("Args", "Args"), ("Env", "Env")):
        if container.get(key):
            yield f" {name}:\t\t{' '.join(container[key])} "
    if container.get("Dir"):
        yield f" Dir:\t\t{container['Dir']}"
    if container.get("Init") is not None:
        yield f" Init:\t\t{str(container['Init']).lower()}"
    if container.get("User"):
        yield f" User: {container['User']}"
    added, dropped = container.get("CapabilityAdd"), container.get("CapabilityDrop")
    if added or dropped:
        yield "Capabilities:"
        if added:
            yield f" Add: {', '.join(added)}"
        if dropped:
            yield f" Drop: {', '.join(dropped)}"
    if container.get("Sysctls"):
        yield "SysCtls:"
        yield from (f" {key}: {value}" for key, value in sorted(container["Sysctls"].items()))
    if container.get("Ulimits"):
        yield "Ulimits:"
        yield from (
            f" {ulimit['Name']}: {ulimit['Soft']}:{ulimit['Hard']}"
            for ulimit in container["Ulimits"]
        )


def _files(container: Json) -> Lines:
    if container.get("Mounts"):
        yield "Mounts:"
        for mount in container["Mounts"]:
            yield f" Target:\t{mount['Target']}"
            yield f"  Source:\t{mount.get('Source', '')}"
            yield f"  ReadOnly:\t{str(bool(mount.get('ReadOnly'))).lower()}"
            yield f"  Type:\t\t{mount.get('Type', 'volume')}"
    for kind in ("Config", "Secret"):
        if container.get(f"{kind}s"):
            yield f"{kind}s:"
            for reference in container[f"{kind}s"]:
                yield f" Target:\t{(reference.get('File') or {}).get('Name', '')}"
                yield f"  Source:\t{reference[f'{kind}Name']}"


def _resources(resources: Json) -> Lines:
    yield "Resources:"
    for name in ("Reservations", "Limits"):
        amounts = resources.get(name) or {}
        if any(amounts.values()):
            yield f" {name}:"
            if amounts.get("NanoCPUs"):
                yield f"  CPU:\t\t{amounts['NanoCPUs'] / 1e9:g}"
            if amounts.get("MemoryBytes"):
                yield f"  Memory:\t{format_binary_size(amounts['MemoryBytes'])}"


def _ports(ports: Iterable[Json]) -> Lines:
    blocks = [
        f" PublishedPort = {port.get('PublishedPort', 0)}\n  Protocol = {port['Protocol']}\n"
        f"  TargetPort = {port['TargetPort']}\n  PublishMode = {port['PublishMode']}"
        for port in ports
    ]
    if blocks:
        yield "Ports:"
        yield "\n".join(blocks) + " "


def _health(check: Json) -> Lines:
    yield " Healthcheck:"
    yield f"  Interval = {format_duration(check.get('Interval', 0))}"
    yield f"  Retries = {check.get('Retries', 0)}"
    yield f"  StartPeriod =\t{format_duration(check.get('StartPeriod', 0))}"
    yield f"  Timeout =\t{format_duration(check.get('Timeout', 0))}"
    if check.get("Test"):
        yield "  Tests:"
        yield "\n".join(f"\t Test = {arg}" for arg in check["Test"]) + " "
