"""Conversion of Swarm objects from the API's JSON to the Go types that templates see.

Source: moby/moby, api/types/swarm.
"""

from __future__ import annotations

import re
from typing import Any

from labkit.base.dockerapi.quantities import format_duration
from labkit.base.go.template import GO_NIL, GoMap, GoNil, GoNilMap, GoStruct
from labkit.base.go.template.values import GoBytes

_META = "ID Version:Version CreatedAt:time UpdatedAt:time"
_NAMED = "Name Labels:map"
# The fields of each struct in Go's order, as NAME:TYPE. A field without a type is a string.
_DECLARATIONS = {
    "Version": "Index:int",
    "Driver": "Name Options:map",
    "Service": f"{_META} Spec:ServiceSpec PreviousSpec:*ServiceSpec Endpoint:Endpoint "
    "UpdateStatus:*UpdateStatus ServiceStatus:*any JobStatus:*JobStatus",
    "JobStatus": "JobIteration:Version LastExecution:time",
    "UpdateStatus": "State StartedAt:*time CompletedAt:*time Message",
    "ServiceSpec": f"{_NAMED} TaskTemplate:TaskSpec Mode:Mode UpdateConfig:*Rollout "
    "RollbackConfig:*Rollout EndpointSpec:*EndpointSpec",
    "Mode": "Replicated:*Replicated Global:*Empty ReplicatedJob:*Job GlobalJob:*Empty",
    "Empty": "",
    "Replicated": "Replicas:*int",
    "Job": "MaxConcurrent:*int TotalCompletions:*int",
    "Rollout": "Parallelism:int Delay:duration FailureAction Monitor:duration "
    "MaxFailureRatio:int Order",
    "Endpoint": "Spec:EndpointSpec Ports:[]Port VirtualIPs:[]VirtualIP",
    "EndpointSpec": "Mode Ports:[]Port",
    "Port": "Name Protocol TargetPort:int PublishedPort:int PublishMode",
    "VirtualIP": "NetworkID Addr",
    "TaskSpec": "ContainerSpec:*ContainerSpec PluginSpec:*any NetworkAttachmentSpec:*any "
    "Resources:*Requirements RestartPolicy:*RestartPolicy Placement:*Placement "
    "Networks:[]Attachment LogDriver:*Driver ForceUpdate:int Runtime",
    "ContainerSpec": "Image Labels:map Command:[]any Args:[]any Hostname Env:[]any Dir User "
    "Groups:[]any Privileges:*any Init:*bool StopSignal TTY:bool OpenStdin:bool ReadOnly:bool "
    "Mounts:[]Mount StopGracePeriod:*duration Healthcheck:*Health Hosts:[]any DNSConfig:*DNS "
    "Secrets:[]SecretReference Configs:[]ConfigReference Isolation Sysctls:map "
    "CapabilityAdd:[]any CapabilityDrop:[]any Ulimits:[]any OomScoreAdj:int",
    "Mount": "Type Source Target ReadOnly:bool Consistency BindOptions:*any VolumeOptions:*any "
    "ImageOptions:*any TmpfsOptions:*any ClusterOptions:*any",
    "Health": "Test:[]any Interval:duration Timeout:duration StartPeriod:duration "
    "StartInterval:duration Retries:int",
    "DNS": "Nameservers:[]any Search:[]any Options:[]any",
    "SecretReference": "File:*any SecretID SecretName",
    "ConfigReference": "File:*any Runtime:*any ConfigID ConfigName",
    "Requirements": "Limits:*Limit Reservations:*Resources",
    "Limit": "NanoCPUs:int MemoryBytes:int Pids:int",
    "Resources": "NanoCPUs:int MemoryBytes:int GenericResources:[]any",
    "RestartPolicy": "Condition Delay:*duration MaxAttempts:*int Window:*duration",
    "Placement": "Constraints:[]any Preferences:[]any MaxReplicas:int Platforms:[]Platform",
    "Platform": "Architecture OS",
    "Attachment": "Target Aliases:[]any DriverOpts:map",
    "Task": f"{_META} {_NAMED} Spec:TaskSpec ServiceID Slot:int NodeID Status:TaskStatus "
    "DesiredState NetworksAttachments:[]any GenericResources:[]any JobIteration:*Version "
    "Volumes:[]any",
    "TaskStatus": "Timestamp:time State Message Err ContainerStatus:*ContainerStatus "
    "PortStatus:PortStatus",
    "ContainerStatus": "ContainerID PID:int ExitCode:int",
    "PortStatus": "Ports:[]Port",
    "Node": f"{_META} Spec:NodeSpec Description:Description Status:NodeStatus "
    "ManagerStatus:*ManagerStatus",
    "NodeSpec": f"{_NAMED} Role Availability",
    "Description": "Hostname Platform:Platform Resources:Resources Engine:Engine TLSInfo:any "
    "CSIInfo:[]any",
    "Engine": "EngineVersion Labels:map Plugins:[]any",
    "NodeStatus": "State Message Addr",
    "ManagerStatus": "Leader:bool Reachability Addr",
    "Secret": f"{_META} Spec:SecretSpec",  # also a config
    "SecretSpec": f"{_NAMED} Data:[]byte Driver:*Driver Templating:*Driver",
}
_STRUCTS = {
    name: dict(field.partition(":")[::2] for field in text.split())
    for name, text in _DECLARATIONS.items()
}
_TIME = re.compile(r"(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)(?:(\.\d*[1-9])0*|\.0+)?Z")


class _Duration(int):
    """A time.Duration: it prints as `2s`, and is nanoseconds in JSON."""

    def __str__(self) -> str:
        return format_duration(int(self))


class _Time(str):
    """A time.Time: it prints in Go's layout, and is RFC 3339 in JSON."""

    __slots__ = ()

    def __str__(self) -> str:
        return _TIME.sub(r"\1 \2\3 +0000 UTC", str.__str__(self))


_ZEROS = {"int": 0, "bool": False, "duration": _Duration(0), "time": _Time("0001-01-01T00:00:00Z")}


def swarm_type_of(value: Any) -> str | None:
    """Return the name of an inspect response's Swarm type, or None for other objects."""
    if not isinstance(value.get("Version"), dict) or "Spec" not in value:
        return None
    if "TaskTemplate" in value["Spec"]:
        return "Service"
    return "Task" if "DesiredState" in value else "Node" if "Description" in value else "Secret"


def as_swarm_type(value: Any, kind: str) -> Any:
    """Convert JSON to a type of the table above. An absent value becomes the type's zero value."""
    if value is None:
        return _zero(kind)
    if kind == "[]byte":
        return GoBytes(value)
    kind = kind.removeprefix("*")
    if isinstance(value, list):
        return [as_swarm_type(item, kind.removeprefix("[]")) for item in value]
    if not isinstance(value, dict):
        return _Duration(value) if kind == "duration" else _Time(value) if kind == "time" else value
    if kind == "map":
        return GoMap(value)
    fields = _STRUCTS.get(kind, {})
    items = {
        name: as_swarm_type(item, fields.get(name, "map" if name == "Labels" else "any"))
        for name, item in value.items()
    }
    return GoStruct(items, layout={name: _zero(field) for name, field in fields.items()})


def _zero(kind: str) -> Any:
    if kind.startswith("*") or kind == "any":
        return GO_NIL
    if kind.startswith("[]"):
        return GoNil()
    if kind == "map":
        return GoNilMap()
    return as_swarm_type({}, kind) if kind in _STRUCTS else _ZEROS.get(kind, "")
