"""Constructors for errors in SwarmKit's gRPC format, which Docker clients expect."""

from __future__ import annotations

from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    SystemFailure,
    Unsupported,
)


def _rpc_error(kind: type[LabkitError], code: str, text: str) -> LabkitError:
    return kind(f"rpc error: code = {code} desc = {text}")


def invalid(text: str) -> LabkitError:
    """Return an InvalidArgument error."""
    return _rpc_error(InvalidParameter, "InvalidArgument", text)


def unknown(text: str) -> LabkitError:
    """Return an invalid-request error with the gRPC code Unknown."""
    return _rpc_error(InvalidParameter, "Unknown", text)


def precondition(text: str) -> LabkitError:
    """Return a FailedPrecondition error."""
    return _rpc_error(InvalidParameter, "FailedPrecondition", text)


def exists(kind: str, name: str) -> LabkitError:
    """Return an AlreadyExists error for a name that is in use."""
    text = f"{kind} {name} already exists"
    if kind == "service":  # SwarmKit repeats the message only for services
        text = f"name conflicts with an existing object: {text}"
    return _rpc_error(Conflict, "AlreadyExists", text)


def present(kind: str, name: str) -> LabkitError:
    """Return an AlreadyExists error for an object of which only one may exist."""
    return _rpc_error(Conflict, "AlreadyExists", f"{kind} ({name}) is already present")


def missing(kind: str, name: str) -> LabkitError:
    """Return a NotFound error for a name or ID."""
    return NotFound(f"{kind} {name} not found")


def unsupported(text: str) -> LabkitError:
    """Return an Unimplemented error, for operations that SwarmKit rejects too."""
    return _rpc_error(Unsupported, "Unimplemented", text)


def out_of_sequence() -> LabkitError:
    """Return the error for an update that is based on an outdated version."""
    return _rpc_error(SystemFailure, "Unknown", "update out of sequence")
