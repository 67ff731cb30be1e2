"""Dataclasses for the modules that every command in a terminal imports.

Importing `dataclasses` (and with it `inspect`) and building a dozen classes takes an eighth of the
time of `labkit kubectl get pods`. This decorator builds only `__init__` and `__hash__`. The
standard module supplies the rest on first use, so `replace`, `fields`, `==` and `repr` work as
usual. Base classes, `__post_init__`, `ClassVar` and other options are not supported.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import cache
from typing import TYPE_CHECKING, Any

__all__ = ["dataclass", "field"]

_DEFERRED = ("__dataclass_fields__", "__dataclass_params__", "__eq__", "__repr__")
_DEFERRED_IF_FROZEN = ("__setattr__", "__delattr__")
_DEFERRED_IF_FROZEN_SLOTS = ("__getstate__", "__setstate__")
_MISSING = object()


class _Field(dict[str, Any]):
    """The arguments for `dataclasses.field`."""


class _Deferred:
    """A class attribute that replaces itself with that of an equivalent standard dataclass."""

    def __init__(self, name: str, standard_class: Callable[[], type]) -> None:
        self._name = name
        self._standard_class = standard_class

    def __set_name__(self, owner: type, name: str) -> None:
        self._owner = owner

    def __get__(self, instance: object, owner: type) -> Any:
        attribute = vars(self._standard_class())[self._name]
        setattr(self._owner, self._name, attribute)
        return attribute.__get__(instance, owner) if callable(attribute) else attribute


def _generate_init(fields: dict[str, _Field]) -> Any:
    parameters, assignments = [], []
    namespace: dict[str, Any] = {"_set": object.__setattr__, "_MISSING": _MISSING}
    for name, options in fields.items():
        parameter = value = name
        if "default_factory" in options:
            namespace[f"_{name}"] = options["default_factory"]
            parameter, value = f"{name}=_MISSING", f"_{name}() if {name} is _MISSING else {name}"
        elif "default" in options:
            namespace[f"_{name}"] = options["default"]
            parameter = f"{name}=_{name}"
        parameters.append(parameter)
        assignments.append(f"_set(self, {name!r}, {value})")
    source = f"def __init__(self, {', '.join(parameters)}): {'; '.join(assignments)}"
    exec(source, namespace)  # noqa: S102 - only field names from labkit's source, as in dataclasses
    return namespace["__init__"]


def _dataclass(*, frozen: bool = False, slots: bool = False) -> Callable[[type], type]:
    def decorate(cls: type) -> type:
        assert cls.__bases__ == (object,)
        assert not hasattr(cls, "__post_init__")
        members = {k: v for k, v in vars(cls).items() if k not in ("__dict__", "__weakref__")}
        fields = {}
        for name in cls.__annotations__:
            default = members.pop(name, _MISSING)
            if not isinstance(default, _Field):
                default = _Field() if default is _MISSING else _Field(default=default)
            fields[name] = default
            if "default" in default and not slots:
                members[name] = default["default"]

        @cache
        def standard_class() -> type:
            import dataclasses

            specs = [(k, v, dataclasses.field(**fields[k])) for k, v in cls.__annotations__.items()]
            return dataclasses.make_dataclass(cls.__name__, specs, frozen=frozen, slots=slots)

        def hash_fields(self: object) -> int:
            return hash(tuple(getattr(self, name) for name in fields))

        deferred = [*_DEFERRED]
        deferred += ["__replace__"] if sys.version_info >= (3, 13) else []
        deferred += _DEFERRED_IF_FROZEN if frozen else ()
        deferred += _DEFERRED_IF_FROZEN_SLOTS if frozen and slots else ()
        members |= {name: _Deferred(name, standard_class) for name in deferred}
        members["__init__"] = _generate_init(fields)
        members["__init__"].__qualname__ = f"{cls.__qualname__}.__init__"
        members["__hash__"] = hash_fields if frozen else None
        members["__match_args__"] = tuple(fields)
        if slots:
            members["__slots__"] = tuple(fields)
        return type(cls.__name__, (), {**members, "__qualname__": cls.__qualname__})

    return decorate


if TYPE_CHECKING:
    from dataclasses import dataclass, field
else:
    dataclass, field = _dataclass, _Field
