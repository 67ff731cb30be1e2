"""The protobuf messages of BuildKit's API, with only the fields that labkit reads or writes.

Only a field's number and type are sent, so the names are ours. They are declared here, and not in
.proto files, because code from protoc would tie labkit to one version of the protobuf library.
"""

from __future__ import annotations

from typing import Any, TypeAlias

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

Message: TypeAlias = Any
"""An instance of one of this module's classes, which exist only at run time."""

_Field = descriptor_pb2.FieldDescriptorProto
_SCALARS = {
    str: _Field.TYPE_STRING,
    bytes: _Field.TYPE_BYTES,
    bool: _Field.TYPE_BOOL,
    int: _Field.TYPE_INT64,  # enums and the smaller integers are encoded alike
}
_POOL = descriptor_pool.DescriptorPool()


def _message(name: str, /, **fields: tuple[int, Any]) -> Any:
    """Return a message class. A field is `(NUMBER, TYPE)`, with `[TYPE]` or `{str: TYPE}`."""
    file = descriptor_pb2.FileDescriptorProto(name=name, syntax="proto3")

    def add_field(message: Any, field_name: str, number: int, kind: Any) -> None:
        field = message.field.add(name=field_name, number=number, label=_Field.LABEL_OPTIONAL)
        if isinstance(kind, dict):
            entry = message.nested_type.add(name=f"{field_name.title().replace('_', '')}Entry")
            entry.options.map_entry = True
            add_field(entry, "key", 1, str)
            add_field(entry, "value", 2, kind[str])
            field.label, field.type_name = _Field.LABEL_REPEATED, f".{name}.{entry.name}"
            return
        if isinstance(kind, list):
            field.label, kind = _Field.LABEL_REPEATED, kind[0]
        if kind in _SCALARS:
            field.type = _SCALARS[kind]
            return
        field.type_name = f".{kind.DESCRIPTOR.name}"
        if kind.DESCRIPTOR.name not in file.dependency:
            file.dependency.append(kind.DESCRIPTOR.name)

    message = file.message_type.add(name=name)
    for field_name, (number, kind) in fields.items():
        add_field(message, field_name, number, kind)
    _POOL.Add(file)
    return message_factory.GetMessageClass(_POOL.FindMessageTypeByName(name))


_STRINGS = {str: str}

Empty = _message("Empty")
Text = _message("Text", text=(1, str))
"""Every request of which only the first string matters, such as a build's or a secret's ID."""
Data = _message("Data", data=(1, bytes))
Time = _message("Time", seconds=(1, int), nanos=(2, int))
ErrorDetail = _message("ErrorDetail", type_url=(1, str), value=(2, bytes))
Error = _message("Error", code=(1, int), message=(2, str), details=(3, [ErrorDetail]))

# -- moby.buildkit.v1.Control ----------------------------------------------------------------------

Platform = _message("Platform", architecture=(1, str), os=(2, str))
Worker = _message("Worker", id=(1, str), labels=(2, _STRINGS), platforms=(3, [Platform]))
Workers = _message("Workers", workers=(1, [Worker]))
Option = _message("Option", type=(1, str), attributes=(2, _STRINGS))
"""An exporter, or a source or destination of the cache."""
CacheOptions = _message("CacheOptions", exports=(4, [Option]), imports=(5, [Option]))
SolveRequest = _message(
    "SolveRequest",
    ref=(1, str),
    definition=(2, bytes),
    session=(5, str),
    frontend=(6, str),
    cache=(8, CacheOptions),
    source_policy=(12, bytes),
    exporters=(13, [Option]),
    source_policy_session=(15, str),
)
SolveResponse = _message("SolveResponse", exported=(1, _STRINGS))

Vertex = _message(
    "Vertex",
    digest=(1, str),
    name=(3, str),
    cached=(4, bool),
    started=(5, Time),
    completed=(6, Time),
    error=(7, str),
)
VertexStatus = _message(
    "VertexStatus",
    id=(1, str),
    vertex=(2, str),
    current=(4, int),
    timestamp=(6, Time),
    started=(7, Time),
    completed=(8, Time),
)
VertexLog = _message(
    "VertexLog", vertex=(1, str), timestamp=(2, Time), stream=(3, int), text=(4, bytes)
)
VertexWarning = _message(
    "VertexWarning", vertex=(1, str), level=(2, int), text=(3, bytes), url=(5, str)
)
Status = _message(
    "Status",
    vertexes=(1, [Vertex]),
    statuses=(2, [VertexStatus]),
    logs=(3, [VertexLog]),
    warnings=(4, [VertexWarning]),
)

PruneRequest = _message(
    "PruneRequest",
    filters=(1, [str]),
    all=(2, bool),
    keep_ns=(3, int),
    keep_bytes=(4, int),
    used_bytes_max=(5, int),
    free_bytes_min=(6, int),
)
UsageRequest = _message("UsageRequest", filters=(1, [str]), age_ns=(2, int))
UsageRecord = _message(
    "UsageRecord",
    id=(1, str),
    in_use=(3, bool),
    size=(4, int),
    created=(6, Time),
    last_used=(7, Time),
    uses=(8, int),
    description=(9, str),
    type=(10, str),
    shared=(11, bool),
    parents=(12, [str]),
)
Usage = _message("Usage", records=(1, [UsageRecord]))

# -- moby.buildkit.v1.frontend.LLBBridge -----------------------------------------------------------

Capability = _message("Capability", id=(1, str), enabled=(2, bool))
Pong = _message("Pong", gateway=(1, [Capability]), llb=(2, [Capability]))
Op = _message("Op", inputs=(1, [Text]), source=(3, Text))
"""A node of LLB. An input is another node's digest, and a source is a URL."""
Definition = _message("Definition", ops=(1, [bytes]), metadata=(2, {str: Empty}))
FrontendRequest = _message(
    "FrontendRequest", frontend=(2, str), attributes=(3, _STRINGS), inputs=(13, {str: Definition})
)
Ref = _message("Ref", id=(1, str), definition=(2, Definition))
Result = _message("Result", ref=(3, Ref), metadata=(10, {str: bytes}))
FrontendResponse = _message("FrontendResponse", result=(3, Result))
ReturnRequest = _message("ReturnRequest", result=(1, Result), error=(2, Error))

# -- the client's services -------------------------------------------------------------------------

Credentials = _message("Credentials", username=(1, str), secret=(2, str))
Stat = _message(
    "Stat",
    path=(1, bytes),
    mode=(2, int),
    size=(5, int),
    mtime_ns=(6, int),
    link=(7, bytes),
    major=(8, int),
    minor=(9, int),
    xattrs=(10, {str: bytes}),
)
Packet = _message("Packet", type=(1, int), stat=(2, Stat), id=(3, int), data=(4, bytes))
