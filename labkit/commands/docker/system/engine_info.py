"""`version` and `info`."""

from __future__ import annotations

import os
import platform
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_age, format_binary_size
from labkit.base.errors import CommandError, LabkitError
from labkit.base.go.template import TemplateError, TemplateSyntaxError, go_json, render
from labkit.base.output.sanitize import for_terminal

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_SYNTAX = 64
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def _client_version(call: Call) -> dict[str, Any]:
    from labkit.base.version import DOCKER_API_VERSION, __version__

    machine = platform.machine()
    return {
        "Platform": {"Name": "labkit"},
        "Version": __version__,
        "ApiVersion": DOCKER_API_VERSION,
        "DefaultAPIVersion": DOCKER_API_VERSION,
        "GitCommit": "",
        "GoVersion": "",
        "PythonVersion": platform.python_version(),
        "Os": "linux",
        "Arch": _ARCHITECTURES.get(machine, machine),
        "BuildTime": "",
        "Context": call.client.context_name or "default",
    }


def _for_templates(client: Mapping[str, Any]) -> dict[str, Any]:
    """Add the Go field names that templates use where they differ from the JSON keys."""
    return {**client, "APIVersion": client["ApiVersion"]}


def _pairs(indent: int, pairs: list[tuple[str, Any]]) -> str:
    width = 20 - indent
    return "".join(
        f"{' ' * indent}{key + ':':<{width}}{value}\n"
        for key, value in pairs
        if value not in ("", None)
    )


def _build_time(text: str) -> str:
    """Format an RFC 3339 build time as the Docker CLI does."""
    from datetime import datetime

    try:
        day, _, rest = text.partition(".")
        built = datetime.fromisoformat(day if rest else text)
    except ValueError:
        return text
    return f"{built:%a %b} {built.day:>2} {built:%H:%M:%S %Y}"


def _client_text(client: Mapping[str, Any]) -> str:
    return f"Client: {client['Platform']['Name']}\n" + _pairs(
        1,
        [
            ("Version", client["Version"]),
            ("API version", client["ApiVersion"]),
            ("Python version", client["PythonVersion"]),
            ("OS/Arch", f"{client['Os']}/{client['Arch']}"),
            ("Context", client["Context"]),
        ],
    )


def _server_text(server: Mapping[str, Any]) -> str:
    name = (server.get("Platform") or {}).get("Name")
    text = f"\nServer: {name}\n" if name else "\nServer:\n"
    for component in server.get("Components") or ():
        details = dict(component.get("Details") or {})
        text += f" {component['Name']}:\n"
        pairs: list[tuple[str, Any]] = [("Version", component.get("Version"))]
        if component["Name"] == "Engine":
            api = details.get("ApiVersion", "")
            min_version = details.get("MinAPIVersion")
            pairs += [
                ("API version", f"{api} (minimum version {min_version})" if min_version else api),
                ("Go version", details.get("GoVersion")),
                ("Git commit", details.get("GitCommit")),
                ("Built", _build_time(details.get("BuildTime") or "")),
                ("OS/Arch", f"{details.get('Os')}/{details.get('Arch')}"),
                ("Experimental", details.get("Experimental")),
            ]
        else:
            pairs += sorted(details.items())
        text += _pairs(2, pairs)
    return text


def _evaluate(template: str, data: Mapping[str, Any], name: str, type_name: str) -> str:
    try:
        return render(template, data, type_name=type_name)
    except TemplateSyntaxError as error:
        raise CommandError(f"template parsing error: {error}", _SYNTAX) from None
    except TemplateError as error:
        text = str(error)
        if name:
            text = text.replace("template: :", f"template: {name}:", 1)
            text = text.replace('executing ""', f'executing "{name}"', 1)
        raise CommandError(text) from None


def _print_evaluated(
    call: Call, template: str, data: Mapping[str, Any], name: str, type_name: str
) -> None:
    """Print the rendered template. If rendering fails, still print a newline, like the
    Docker CLI.
    """
    try:
        call.surface.out(_evaluate(template, data, name, type_name) + "\n")
    except CommandError as error:
        if error.exit_code != _SYNTAX:
            call.surface.out("\n")
        raise


def version(call: Call) -> int:
    """Show the versions of the client and the engine."""
    client = _client_version(call)
    server: dict[str, Any] | None = None
    failure: LabkitError | None = None
    try:
        server = call.client.request("GET", "/version").json()
        client["ApiVersion"] = call.client.api_version
    except LabkitError as error:
        failure = error
    template = call.flags["format"]
    data = {"Client": _for_templates(client), "Server": server and _with_short_names(server)}
    if template == "json":
        call.surface.out(go_json({"Client": client, "Server": server}) + "\n")
    elif template:
        _print_evaluated(call, template, data, "version", "system.versionInfo")
    else:
        call.surface.out(_client_text(client))
        if server is not None:
            call.surface.out(_server_text(server))
    if failure is not None:
        raise failure
    return 0


def _with_short_names(server: Mapping[str, Any]) -> dict[str, Any]:
    """Add APIVersion, the Go field name, and the fields that JSON omits, for templates."""
    missing = {"Experimental": False, "BuildTime": "", "KernelVersion": "", "MinAPIVersion": ""}
    return {**missing, **server, "APIVersion": server.get("ApiVersion", "")}


def _security(options: list[str]) -> str:
    if not options:
        return ""
    text = " Security Options:\n"
    for option in options:
        fields = dict(pair.partition("=")[::2] for pair in option.split(","))
        text += f"  {fields.pop('name', option)}\n"
        text += "".join(f"   {key.title()}: {value}\n" for key, value in fields.items())
    return text


def _plugins(plugins: Mapping[str, Any]) -> str:
    text = " Plugins:\n"
    for kind in ("Volume", "Network", "Authorization", "Log"):
        names = plugins.get(kind)
        if names or kind != "Authorization":
            text += f"  {kind}: {' '.join(names or ())}\n"
    return text


def _swarm(swarm: Mapping[str, Any]) -> str:
    state = swarm.get("LocalNodeState") or "inactive"
    lines = [f" Swarm: {state}"]
    if state in ("inactive", "locked"):
        return f"{lines[0]}\n"
    lines.append(f"  NodeID: {swarm.get('NodeID', '')}")
    if swarm.get("Error"):
        lines.append(f"  Error: {swarm['Error']}")
    is_manager = swarm.get("ControlAvailable") and not swarm.get("Error")
    lines.append(f"  Is Manager: {'true' if swarm.get('ControlAvailable') else 'false'}")
    if is_manager and swarm.get("Cluster"):
        lines += _cluster(swarm)
    lines.append(f"  Node Address: {swarm.get('NodeAddr', '')}")
    managers = sorted(manager["Addr"] for manager in swarm.get("RemoteManagers") or ())
    if managers:
        lines += ["  Manager Addresses:", *(f"   {address}" for address in managers)]
    return "\n".join(lines) + "\n"


def _cluster(swarm: Mapping[str, Any]) -> list[str]:
    """Return the lines of `docker info` that only a manager has."""
    cluster = swarm["Cluster"]
    spec = cluster["Spec"]
    raft, authority = spec["Raft"], spec["CAConfig"]
    pools = "  ".join(cluster.get("DefaultAddrPool") or ())
    return [
        f"  ClusterID: {cluster['ID']}",
        f"  Managers: {swarm.get('Managers', 0)}",
        f"  Nodes: {swarm.get('Nodes', 0)}",
        *((f"  Default Address Pool: {pools}  ", f"  SubnetSize: {cluster['SubnetSize']}")
          if pools else ()),
        f"  Data Path Port: {cluster['DataPathPort']}",
        "  Orchestration:",
        f"   Task History Retention Limit: {spec['Orchestration']['TaskHistoryRetentionLimit']}",
        "  Raft:",
        f"   Snapshot Interval: {raft['SnapshotInterval']}",
        f"   Number of Old Snapshots to Retain: {raft['KeepOldSnapshots']}",
        f"   Heartbeat Tick: {raft['HeartbeatTick']}",
        f"   Election Tick: {raft['ElectionTick']}",
        "  Dispatcher:",
        f"   Heartbeat Period: {format_age(spec['Dispatcher']['HeartbeatPeriod'] / 1e9)}",
        "  CA Configuration:",
        f"   Expiry Duration: {format_age(authority['NodeCertExpiry'] / 1e9)}",
        f"   Force Rotate: {authority.get('ForceRotate', 0)}",
        f"  Autolock Managers: {str(spec['EncryptionConfig']['AutoLockManagers']).lower()}",
        f"  Root Rotation In Progress: {str(cluster['RootRotationInProgress']).lower()}",
    ]  # fmt: skip


def _line(indent: int, key: str, value: Any) -> str:
    return "" if value in ("", None) else f"{' ' * indent}{key}: {value}\n"


def _server_info(engine_info: Mapping[str, Any]) -> str:
    text = "Server:\n" + _line(1, "Containers", engine_info.get("Containers", 0))
    for key in ("Running", "Paused", "Stopped"):
        text += _line(2, key, engine_info.get(f"Containers{key}", 0))
    text += _line(1, "Images", engine_info.get("Images", 0))
    text += _line(1, "Server Version", engine_info.get("ServerVersion"))
    text += _line(1, "Storage Driver", engine_info.get("Driver"))
    text += "".join(_line(2, key, value) for key, value in engine_info.get("DriverStatus") or ())
    text += _line(1, "Logging Driver", engine_info.get("LoggingDriver"))
    text += _line(1, "Cgroup Driver", engine_info.get("CgroupDriver"))
    text += _line(1, "Cgroup Version", engine_info.get("CgroupVersion"))
    text += _plugins(engine_info.get("Plugins") or {}) + _swarm(engine_info.get("Swarm") or {})
    if engine_info.get("Runtimes"):
        text += _line(1, "Runtimes", " ".join(sorted(engine_info["Runtimes"])))
        text += _line(1, "Default Runtime", engine_info.get("DefaultRuntime"))
    text += _line(1, "Init Binary", engine_info.get("InitBinary"))
    for key, field in (("containerd", "Containerd"), ("runc", "Runc"), ("init", "Init")):
        commit = (engine_info.get(f"{field}Commit") or {}).get("ID", "")
        text += f" {key} version: {commit}\n"
    text += _security(engine_info.get("SecurityOptions") or [])
    return text + _machine(engine_info)


def _machine(engine_info: Mapping[str, Any]) -> str:
    text = "".join(
        _line(1, title, engine_info.get(key))
        for title, key in (
            ("Kernel Version", "KernelVersion"),
            ("Operating System", "OperatingSystem"),
            ("OSType", "OSType"),
            ("Architecture", "Architecture"),
            ("CPUs", "NCPU"),
        )
    )
    text += _line(1, "Total Memory", format_binary_size(engine_info.get("MemTotal") or 0))
    text += "".join(
        _line(1, title, engine_info.get(key))
        for title, key in (("Name", "Name"), ("ID", "ID"), ("Docker Root Dir", "DockerRootDir"))
    )
    text += _line(1, "Debug Mode", _boolean(engine_info.get("Debug")))
    for title, key in (
        ("HTTP Proxy", "HttpProxy"),
        ("HTTPS Proxy", "HttpsProxy"),
        ("No Proxy", "NoProxy"),
    ):
        text += _line(1, title, engine_info.get(key))
    text += _block("Labels", engine_info.get("Labels"))
    text += _line(1, "Experimental", _boolean(engine_info.get("ExperimentalBuild")))
    registry = engine_info.get("RegistryConfig") or {}
    insecure = [
        *(
            name
            for name, index in (registry.get("IndexConfigs") or {}).items()
            if not index.get("Secure", True)
        ),
        *(registry.get("InsecureRegistryCIDRs") or ()),
    ]
    text += _block("Insecure Registries", insecure)
    text += _block("Registry Mirrors", registry.get("Mirrors"))
    text += _line(1, "Live Restore Enabled", _boolean(engine_info.get("LiveRestoreEnabled")))
    text += _line(1, "Product License", engine_info.get("ProductLicense"))
    pools = engine_info.get("DefaultAddressPools")
    text += _block(
        "Default Address Pools",
        [f"Base: {pool['Base']}, Size: {pool['Size']}" for pool in pools or ()],
    )
    return text + "\n"


def _block(title: str, lines: Any) -> str:
    return (
        "".join(f"{line}\n" for line in (f" {title}:", *(f"  {x}" for x in lines))) if lines else ""
    )


def _boolean(value: Any) -> str:
    return "true" if value else "false"


def info(call: Call) -> int:
    """Show system-wide information about the engine."""
    client = _client_version(call)
    template = call.flags["format"]
    engine_info: dict[str, Any] = {}
    failure: LabkitError | None = None
    try:
        engine_info = call.client.request("GET", "/info").json()
    except LabkitError as error:
        failure = error
    debug = bool(os.getenv("DEBUG"))
    if template:
        data = {**engine_info, "ClientInfo": {"Debug": debug, **client, "Plugins": []}}
        if template == "json":
            call.surface.out(go_json(data) + "\n")
        else:
            _print_evaluated(call, template, data, "", "system.dockerInfo")
    else:
        call.surface.out(
            f"Client: labkit\n Version:    {client['Version']}\n"
            f" Context:    {client['Context']}\n Debug Mode: {_boolean(debug)}\n\n"
        )
        if engine_info:
            call.surface.out(_server_info(engine_info))
            for warning in engine_info.get("Warnings") or ():
                call.surface.err(for_terminal(f"{warning}\n"))
    if failure is not None:
        raise failure
    return 0
