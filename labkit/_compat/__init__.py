"""Keep the module, function, class and method names of earlier releases working.

Nothing inside labkit uses an old name. `released.txt` maps them to today's, one sorted row each,
without the `labkit.` prefix:

    old.module new.module               a module that moved
    module:name new.module:new_name     a name that left its module or was renamed
    module:Class.old new                a renamed method, under the class's current name
    module:Class.old _compat.file:name  a method or property that only an adapter defines
    module[:name] !sentence             something that was removed, and what replaces it

The table is searched by bisection and never parsed as a whole, so an import costs one lookup.
`old_marks` holds what the marks of earlier releases depend on. The other modules of this package
are the adapters. Each is imported when an old name first needs it; it may import current modules,
and none of them imports it.
"""

from __future__ import annotations

import os
import sys
from bisect import bisect_left
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType
from typing import Any

__all__ = ["install"]

_PREFIX = "labkit."
_PACKAGE_ROOT = os.path.dirname(os.path.dirname(__file__))

with open(os.path.join(os.path.dirname(__file__), "released.txt"), encoding="utf-8") as _file:
    _ROWS = _file.read().splitlines()


def _rows(prefix: str) -> dict[str, str]:
    """Return the rows that begin with `prefix`, keyed by the rest of their first column."""
    rows = _ROWS[bisect_left(_ROWS, prefix) : bisect_left(_ROWS, prefix + "~")]
    return {key: value for key, _, value in (row[len(prefix) :].partition(" ") for row in rows)}


def _has_rows(prefix: str) -> bool:
    return bisect_left(_ROWS, prefix) < bisect_left(_ROWS, prefix + "~")


def _lookup(key: str) -> str | None:
    """Return the current name of `key`. Raises ImportError if it was removed."""
    index = bisect_left(_ROWS, f"{key} ")
    old, _, new = _ROWS[index].partition(" ") if index < len(_ROWS) else ("", "", "")
    if old != key:
        return None
    if new.startswith("!"):
        raise ImportError(f"{_PREFIX}{key.replace(':', '.')} is gone: {new[1:]}")
    return new


def _locate(module: str, name: str) -> tuple[ModuleType, str]:
    """Return the module that holds a released name today, and its name there."""
    target, _, new_name = (_lookup(f"{module}:{name}") or _lookup(module) or "").partition(":")
    if not target or (name.startswith("__") and name != "__all__"):
        raise AttributeError(f"module '{_PREFIX}{module}' has no attribute {name!r}")
    return import_module(_PREFIX + target), new_name or name


def _resolve(module: str, name: str) -> Any:
    """Return the object that was released as `module.name`."""
    if _lookup(f"{module}:{name}") is None and _lookup(f"{module}.{name}"):
        # A package's function hides its submodule of the same name, as it did in the release.
        value = vars(import_module(_PREFIX + (_lookup(module) or module))).get(name)
        return value if callable(value) else import_module(f"{_PREFIX}{module}.{name}")
    return getattr(*_locate(module, name))


class _MovedModule(ModuleType):
    """A module under its old name. It forwards assignments too, so that patching it works."""

    def __getattr__(self, name: str) -> Any:
        module = self.__name__.removeprefix(_PREFIX)
        value = _resolve(module, name)
        return value if name != "__all__" else [*value, *_rows(f"{module}:")]

    def __setattr__(self, name: str, value: Any) -> None:
        if name.startswith("__"):
            super().__setattr__(name, value)
        elif not isinstance(value, _MovedModule):  # the import system binds submodules
            setattr(*_locate(self.__name__.removeprefix(_PREFIX), name), value)

    def __delattr__(self, name: str) -> None:
        delattr(*_locate(self.__name__.removeprefix(_PREFIX), name))


class _MovedLoader(SourceFileLoader):
    """The loader of an old module name. `python -m` runs `path`, the source file's new location."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _MovedModule(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        module.__path__ = []  # the module may have been a package


class _AdaptedMember:
    """A class member that an adapter defines, as `name` or `Class.name`.

    The adapter is imported on first use: it imports the class's module, and few programs need it.
    """

    def __init__(self, target: str) -> None:
        self._module, _, self._name = target.partition(":")

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        member: Any = import_module(_PREFIX + self._module)
        for name in self._name.split("."):
            member = vars(member)[name]
        return member.__get__(instance, owner) if hasattr(member, "__get__") else member


class _AliasingLoader(SourceFileLoader):
    """The loader of a current module that also has to answer to old names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        key = module.__name__.removeprefix(_PREFIX)
        for old, new in _rows(f"{key}:").items():
            class_name, _, method = old.partition(".")
            if method:
                cls = getattr(module, class_name)
                setattr(cls, method, _AdaptedMember(new) if ":" in new else vars(cls)[new])
            elif "__all__" in vars(module) and not new.startswith("!"):
                module.__all__.append(old)  # for `import *`
        own_getattr = vars(module).get("__getattr__")

        def getattr_with_released_names(name: str) -> Any:
            if own_getattr is not None and _lookup(f"{key}:{name}") is None:
                return own_getattr(name)
            if name.startswith("__"):
                raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
            return _resolve(key, name)

        vars(module)["__getattr__"] = getattr_with_released_names
        if not hasattr(module, "__path__") and _has_rows(f"{key}."):
            module.__path__ = []  # it was a package, whose modules are still imported through it


def _source_file(module: str) -> str | None:
    stem = os.path.join(_PACKAGE_ROOT, *module.split("."))
    return next(filter(os.path.isfile, (f"{stem}.py", os.path.join(stem, "__init__.py"))), None)


class _Finder:
    """The `sys.meta_path` entry that serves released names."""

    @staticmethod
    def find_spec(
        fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not fullname.startswith(_PREFIX):
            return None
        key = fullname.removeprefix(_PREFIX)
        moved_to = _lookup(key)
        if moved_to is None and not _has_rows(f"{key}:") and not _has_rows(f"{key}."):
            return None
        if source := _source_file(key):
            spec = PathFinder.find_spec(fullname, path, target)
            if spec is not None:
                spec.loader = _AliasingLoader(fullname, source)
            return spec
        if moved_to is None or (source := _source_file(moved_to)) is None:
            return None
        is_package = _lookup(f"{key}.__main__") is not None
        loader = _MovedLoader(fullname, source)
        return ModuleSpec(fullname, loader, origin=source, is_package=is_package)


def install() -> None:
    """Install the import hook that resolves the module names of earlier releases.

    The hook goes first, ahead of an editable install's map of files that may have moved.
    """
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)
