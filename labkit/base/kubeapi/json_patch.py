"""JSON Patch (RFC 6902). A patch is applied completely or not at all."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any

from labkit.base.kubeapi.errors import StatusError, bad_request


def patched(value: Any, operations: Any) -> Any:
    """Return a copy of a value with the operations applied. Raises BadRequest and Invalid."""
    if not isinstance(operations, list) or not all(
        isinstance(operation, Mapping) for operation in operations
    ):
        raise bad_request(
            "error decoding patch: json: cannot unmarshal object into Go value of type "
            "jsonpatch.Patch"
        )
    root = {"": deepcopy(value)}
    for operation in operations:
        _apply_operation(root, operation)
    return root[""]


def _apply_operation(root: dict[str, Any], operation: Mapping[str, Any]) -> None:
    verb, path = operation.get("op"), operation.get("path")
    if not isinstance(path, str):
        raise _invalid(f"{verb} operation does not have a path")
    parent, last = _walk(root, path, verb)
    match verb:
        case "add":
            _add(parent, last, deepcopy(operation.get("value")), path)
        case "remove":
            _remove(parent, last, path, "remove")
        case "replace":
            _remove(parent, last, path, "replace")
            _add(parent, last, deepcopy(operation.get("value")), path)
        case "move" | "copy":
            source = str(operation.get("from", ""))
            origin, name = _walk(root, source, verb)
            value = _get(origin, name, source, verb)
            if verb == "move":
                _remove(origin, name, source, verb)
                parent, last = _walk(root, path, verb)
            _add(parent, last, deepcopy(value), path)
        case "test":
            if _get(parent, last, path, "test") != operation.get("value"):
                raise _invalid(f"testing value {path} failed")
        case _:
            raise _invalid(f"unexpected kind: {verb}")


def _invalid(why: str) -> StatusError:
    return StatusError(
        "Invalid", f"the server rejected our request due to an error in our request: {why}"
    )


def _walk(root: dict[str, Any], path: str, verb: Any) -> tuple[Any, str]:
    """Return the container of a path's last segment, and that segment."""
    if path and not path.startswith("/"):
        raise _invalid(f'{verb} operation does not apply: doc is missing path: "{path}"')
    segments = [segment.replace("~1", "/").replace("~0", "~") for segment in path.split("/")]
    parent: Any = root
    for segment in segments[:-1]:
        parent = _get(parent, segment, path, verb)
    return parent, segments[-1]


def _get(parent: Any, name: str, path: str, verb: Any) -> Any:
    if isinstance(parent, dict) and name in parent:
        return parent[name]
    if isinstance(parent, list):
        return parent[_position(parent, name, path, verb)]
    raise _invalid(f'{verb} operation does not apply: doc is missing path: "{path}": missing value')


def _position(parent: Sequence[Any], name: str, path: str, verb: Any, extra: int = 0) -> int:
    """Return a list index. A negative one counts from the end, as in Kubernetes."""
    size = len(parent) + extra
    if name.removeprefix("-").isdecimal() and -size <= int(name) < size:
        return int(name) % size
    raise _invalid(f'{verb} operation does not apply: doc is missing path: "{path}": invalid index')


def _remove(parent: Any, name: str, path: str, verb: Any) -> None:
    _get(parent, name, path, verb)
    if isinstance(parent, list):
        del parent[int(name)]
    else:
        del parent[name]


def _add(parent: Any, name: str, value: Any, path: str) -> None:
    if isinstance(parent, list):
        index = len(parent) if name == "-" else _position(parent, name, path, "add", 1)
        parent.insert(index, value)
    elif isinstance(parent, dict):
        parent[name] = value
    else:
        raise _invalid(f'add operation does not apply: doc is missing path: "{path}"')
