"""Collection kinds: mappings with fixed keys, mappings with arbitrary keys, and lists."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from labkit.commands.compose_file.kinds import Anything, FileContext, Kind, Text, child_path
from labkit.commands.compose_file.nodes import (
    ComposeFileError,
    Node,
    list_advice,
    misplaced_key_advice,
    nearest,
    node_of,
)

_NAME = re.compile(r"[a-zA-Z0-9._-]+\Z")
_ANYTHING = Anything()

Short = Callable[[Node, str, FileContext], Any]
"""A function that returns the long form of a shorthand, or None if the node is not one."""


@dataclass(frozen=True)
class RecordKind(Kind):
    """A mapping with fixed keys, plus any `x-` keys. Fields are printed in the order given.

    `defaults` are added after all merging. `short` expands a scalar to a mapping. A key of
    `may_be_empty` that has no value counts as absent.
    """

    fields: Mapping[str, Kind]
    short: Short | None = None
    needs: tuple[str, ...] = ()
    nullable: bool = False
    advise: Callable[[str, Node], str] | None = None
    defaults: Mapping[str, Any] = field(default_factory=dict)
    may_be_empty: tuple[str, ...] = ()
    kept = True

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        if node.value is None and self.nullable:
            return node
        if self.short is not None and not isinstance(node.value, dict):
            long = self.short(node, path, reader)
            if long is not None:
                node = node_of(long, node)
        if not isinstance(node.value, dict):
            raise reader.fail(node, path, "must be a mapping")
        entries: dict[str, Node] = {}
        for name, entry in node.items():
            kind = self.fields.get(name)
            if kind is None:
                if not name.startswith("x-"):
                    raise self.unknown(name, entry, path, reader)
                entries[name] = entry
            elif entry.tag == "reset":
                entries[name] = entry.with_value(None)
            elif entry.value is not None or _keeps_null(kind):
                entries[name] = kind.read(entry, child_path(path, name), reader)
            elif reader.is_first and name not in self.may_be_empty:
                raise reader.fail(
                    entry,
                    child_path(path, name),
                    f"must be {_type_name(kind)}",
                    f"'{name}:' has no value: remove the line, or indent what belongs to it",
                )
        for name in self.needs:
            if name not in entries:
                raise reader.fail(node, path, f"missing property '{name}'")
        return node.with_value(entries)

    def unknown(self, name: str, entry: Node, path: str, reader: FileContext) -> ComposeFileError:
        advice = self.advise(name, entry) if self.advise else ""
        advice = advice or misplaced_key_advice(path, name)
        return reader.fail(
            entry,
            path,
            f"additional properties '{name}' not allowed",
            advice or nearest(name, self.fields),
        )

    def merge(self, old: Node, new: Node) -> Node:
        if not (isinstance(old.value, dict) and isinstance(new.value, dict)):
            return old if new.value is None else new
        return merge_entries(old, new, lambda name: self.fields.get(name, _ANYTHING))


def _type_name(kind: Kind) -> str:
    if isinstance(kind, RecordKind | MapOf):
        return "a mapping"
    return "a list" if isinstance(kind, ListOf) else "a string"


def _keeps_null(kind: Kind) -> bool:
    """Return whether a null value is significant for a kind. If not, the key is dropped."""
    return bool(getattr(kind, "nullable", False))


@dataclass(frozen=True)
class MapOf(Kind):
    """A mapping with arbitrary keys. With `pairs`, a list of `key=value` is accepted too."""

    entry: Kind
    pairs: bool = False
    names: bool = False
    short: Short | None = None
    advise: Callable[[str, Node], str] | None = None

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        if node.value is None:
            return node.with_value({})
        if self.pairs and isinstance(node.value, list):
            node = node.with_value(self.listed(node, path, reader))
        elif self.short is not None and not isinstance(node.value, dict):
            node = node_of(self.short(node, path, reader), node)
        if not isinstance(node.value, dict):
            advice = list_advice(node.value) if self.pairs else ""
            if self.pairs and re.match(r"\w+:\S", str(node.value)):
                advice = "a space must follow the ':' after each name"
            elif isinstance(node.value, list):
                advice = "write each entry as 'NAME:', without the '-'"
            raise reader.fail(node, path, "must be a mapping", advice)
        entries: dict[str, Node] = {}
        for name, entry in node.items():
            where = child_path(path, name)
            if self.names and not _NAME.match(name):
                raise reader.fail(
                    entry,
                    path,
                    f"additional properties '{name}' not allowed",
                    "names may contain only letters, digits, '.', '_' and '-'",
                )
            if entry.tag == "reset":
                entries[name] = entry.with_value(None)
                continue
            if self.advise is not None and not isinstance(entry.value, dict):
                raise reader.fail(entry, where, "must be a mapping", self.advise(name, node))
            entries[name] = self.entry.read(entry, where, reader)
        return node.with_value(entries)

    def listed(self, node: Node, path: str, reader: FileContext) -> dict[str, Node]:
        entries: dict[str, Node] = {}
        for index, item in enumerate(node.value):
            if isinstance(item.value, dict) and len(item.value) == 1:
                ((name, _),) = item.value.items()
                advice = f"write '- {name}=…' here, or leave out the '-'"
                raise reader.fail(item, child_path(path, index), "must be a string", advice)
            text = Text(loose=True).read(item, child_path(path, index), reader).value
            name, equals, value = text.partition("=")
            if equals and name != name.rstrip():
                problem = f"{name.strip()} is declared with a trailing space"
                advice = f"write '- {name.strip()}={value.strip()}'"
                raise reader.fail(item, child_path(path, index), problem, advice)
            entries[name] = Node(value if equals else None, item.mark, item.mark)
        return entries

    def merge(self, old: Node, new: Node) -> Node:
        if not (isinstance(old.value, dict) and isinstance(new.value, dict)):
            return old if new.value is None else new
        return merge_entries(old, new, lambda _: self.entry)


@dataclass(frozen=True)
class ListOf(Kind):
    """A list. A later file's entries are appended, replacing those with the same `key`.

    `single` accepts one entry without the list. `expand` converts a short entry to long ones.
    """

    entry: Kind
    single: bool = False
    key: Callable[[Any], object] | None = None
    expand: Callable[[Node, str, FileContext], Sequence[Any]] | None = None
    replaces: bool = False

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        items = node.value
        if self.single and not isinstance(items, list | dict) and items is not None:
            items = [node]
        if items is None:
            items = []
        if not isinstance(items, list):
            advice = "begin each entry with '- '" if isinstance(items, dict) else ""
            if isinstance(items, str):
                advice = list_advice(items)
            raise reader.fail(node, path, "must be a list", advice)
        entries: list[Node] = []
        for index, item in enumerate(items):
            where = child_path(path, index)
            if reader.raw and isinstance(item.value, str) and "$" in item.value:
                entries.append(item)
                continue
            self.reject_space_after_colon(item, where, reader)
            expanded = [item]
            if self.expand is not None and not isinstance(item.value, dict):
                expanded = [
                    node_of(long_form, item) for long_form in self.expand(item, where, reader)
                ]
            entries += [self.entry.read(long_form, where, reader) for long_form in expanded]
        return node.with_value(entries if self.replaces else self.unique(entries))

    def reject_space_after_colon(self, item: Node, path: str, reader: FileContext) -> None:
        """Reject an entry such as `- 8080: 80`, which YAML parses as a mapping because of the
        space.
        """
        if self.expand is None or not isinstance(item.value, dict) or len(item.value) != 1:
            return
        ((name, entry),) = item.value.items()
        if name not in getattr(self.entry, "fields", ()) and isinstance(entry.value, str | int):
            advice = f"write '- {name}:{entry.value}', without a space after the ':'"
            raise reader.fail(item, path, f"additional properties '{name}' not allowed", advice)

    def unique(self, entries: list[Node]) -> list[Node]:
        by_key: dict[object, Node] = {}
        for entry in entries:
            value = entry.value
            if self.key is not None and isinstance(value, dict):
                by_key[self.key(value)] = entry
            elif isinstance(value, dict | list):
                by_key[id(entry)] = entry
            else:
                by_key[type(value), value] = entry
        return list(by_key.values())

    def merge(self, old: Node, new: Node) -> Node:
        if self.replaces:
            return new
        if not (isinstance(old.value, list) and isinstance(new.value, list)):
            return old if new.value is None else new
        return new.with_value(self.unique(old.value + new.value))


def merge_entries(old: Node, new: Node, kind_of: Callable[[str], Kind]) -> Node:
    """Merge two mappings entry by entry. `!reset` and `!override` discard the earlier value.

    The tags stay on the result, which keeps merging associative. Entries tagged `!reset` are
    removed after all files have been read.
    """
    entries = dict(old.value)
    for name, entry in new.value.items():
        before = entries.get(name)
        if before is None or entry.tag or name.startswith("x-"):
            entries[name] = entry
        elif before.tag == "reset":
            entries[name] = Node(entry.value, entry.mark, entry.key, "override")
        else:
            after = kind_of(name).merge(before, entry)
            entries[name] = Node(after.value, after.mark, after.key, before.tag)
    return Node(entries, old.mark, old.key, old.tag)


def apply_output_format(value: Any, kind: Kind | None) -> Any:
    """Return a plain canonical value as Compose prints it.

    Defaults are added and empty values omitted. Fixed keys are in schema order, others sorted.
    """
    if isinstance(kind, RecordKind) and isinstance(value, dict):
        value = {**kind.defaults, **value}
        fields = {}
        for name in kind.fields:
            if name in value:
                entry = apply_output_format(value[name], kind.fields[name])
                if entry or kind.fields[name].kept:
                    fields[name] = entry
        return fields | {name: value[name] for name in sorted(value) if name.startswith("x-")}
    if isinstance(value, dict):
        entry_kind = kind.entry if isinstance(kind, MapOf) else None
        return {name: apply_output_format(value[name], entry_kind) for name in sorted(value)}
    if isinstance(value, list):
        entry_kind = kind.entry if isinstance(kind, ListOf) else None
        return [apply_output_format(item, entry_kind) for item in value]
    return value
