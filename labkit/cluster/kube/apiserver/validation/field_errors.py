"""A list of validation errors with their field paths, like Kubernetes' field.ErrorList.

faults = FieldErrors()
spec = faults.at("spec")
spec.required("image")                     spec.image: Required value
spec.at("ports", 0).invalid("name", …)     spec.ports[0].name: Invalid value: …
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import orjson

from labkit.base.kubeapi.errors import Cause
from labkit.cluster.kube.apiserver.validation.names import FormatCheck


class GoLiteral(str):
    """A value that is already formatted as Go prints it."""

    __slots__ = ()


def format_go_value(value: Any) -> str:
    """Format a value as kube-apiserver's messages do: as JSON, with sorted keys."""
    if isinstance(value, GoLiteral):
        return str(value)
    return orjson.dumps(value, option=orjson.OPT_SORT_KEYS).decode()


def format_go_selector(selector: Mapping[str, Any]) -> GoLiteral:
    """Format a LabelSelector as JSON, in the order of its fields in Go."""
    fields = {
        name: selector[name] for name in ("matchLabels", "matchExpressions") if selector.get(name)
    }
    return GoLiteral(orjson.dumps(fields).decode())


class FieldErrors:
    """The errors under one field path. All paths of an object share one list."""

    def __init__(self, path: str = "", found: list[Cause] | None = None) -> None:
        self.path = path
        self.found: list[Cause] = [] if found is None else found

    def at(self, *parts: str | int) -> FieldErrors:
        """Return the errors of a child path, given as field names and list indexes."""
        return FieldErrors(self._at(*parts), self.found)

    def _at(self, *parts: str | int) -> str:
        path = self.path
        for part in parts:
            if isinstance(part, int):
                path += f"[{part}]"
            elif part:
                path += f".{part}" if path else part
        return path

    def item(self, name: str, key: str) -> FieldErrors:
        """Return the errors of a map entry: `data[key]`."""
        return FieldErrors(f"{self._at(name)}[{key}]", self.found)

    def required(self, name: str = "", why: str = "") -> None:
        """Report that a required field is missing."""
        text = "Required value" + (f": {why}" if why else "")
        self.found.append(Cause("FieldValueRequired", text, self._at(name)))

    def invalid(self, name: str, value: Any, why: str) -> None:
        """Report that a field's value is invalid."""
        text = f"Invalid value: {format_go_value(value)}: {why}"
        self.found.append(Cause("FieldValueInvalid", text, self._at(name)))

    def unsupported(self, name: str, value: Any, known: Iterable[str]) -> None:
        """Report that a value is not one of the supported ones."""
        supported = ", ".join(f'"{choice}"' for choice in known)
        text = f"Unsupported value: {format_go_value(value)}: supported values: {supported}"
        self.found.append(Cause("FieldValueNotSupported", text, self._at(name)))

    def duplicate(self, name: str, value: Any) -> None:
        """Report that a value occurs more than once."""
        text = f"Duplicate value: {format_go_value(value)}"
        self.found.append(Cause("FieldValueDuplicate", text, self._at(name)))

    def not_found(self, name: str, value: Any) -> None:
        """Report that a value refers to something that does not exist."""
        text = f"Not found: {format_go_value(value)}"
        self.found.append(Cause("FieldValueNotFound", text, self._at(name)))

    def check_minimum(self, name: str, value: Any, least: int = 0) -> None:
        """Report a number that is below the minimum. An unset value is accepted."""
        if isinstance(value, int) and value < least:
            self.invalid(name, value, f"must be greater than or equal to {least}")

    def invalid_as_whole(self, name: str, why: str) -> None:
        """Report that a field is invalid, without repeating its value."""
        self.found.append(Cause("FieldValueInvalid", f"Invalid value: {why}", self._at(name)))

    def one_of(self, name: str, value: Any, known: Iterable[str]) -> None:
        """Report a value that is not in `known`. An unset value is accepted."""
        if value is not None and value not in known:
            self.unsupported(name, value, known)

    def check_format(self, name: str, value: str, form: FormatCheck) -> None:
        """Report each error that the format check `form` finds in a string."""
        for why in form(value):
            self.invalid(name, value, why)

    def check_required_format(self, name: str, value: str | None, form: FormatCheck) -> None:
        """Report a string that is missing or fails the format check `form`."""
        if value:
            self.check_format(name, value, form)
        else:
            self.required(name)

    def check_optional_format(self, name: str, value: str | None, form: FormatCheck) -> None:
        """Report a string that fails the format check `form`. An empty one is accepted."""
        if value:
            self.check_format(name, value, form)

    def each(self, name: str, parent: Mapping[str, Any]) -> Iterator[tuple[FieldErrors, Any]]:
        """Yield the items of the list `parent[name]`, each with its field path."""
        for index, item in enumerate(parent.get(name) or ()):
            yield self.at(name, index), item

    def forbidden(self, name: str, why: str) -> None:
        """Report that a field may not be set or changed."""
        self.found.append(Cause("FieldValueForbidden", f"Forbidden: {why}", self._at(name)))

    def too_long(self, name: str, most: int) -> None:
        """Report that a value exceeds its size limit."""
        text = f"Too long: may not be more than {most} bytes"
        self.found.append(Cause("FieldValueTooLong", text, self._at(name)))
