"""Kinds with special rules: commands, health checks, labels, mounts, logging and others."""

from __future__ import annotations

import posixpath
import re
from typing import Any

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.commands.compose_file import short_syntax
from labkit.commands.compose_file.collection_kinds import ListOf, MapOf, RecordKind
from labkit.commands.compose_file.kinds import (
    Anything,
    Choice,
    Duration,
    FileContext,
    Flag,
    Kind,
    Mode,
    Number,
    PathText,
    Size,
    Text,
)
from labkit.commands.compose_file.nodes import Node

TEXT, LOOSE, FLAG, INT, SIZE, TIME = Text(), Text(loose=True), Flag(), Number(), Size(), Duration()
PATH, ANY = PathText(), Anything()
REAL = Number(fraction=True)
COUNT, SWITCH = Number(0, kept=True), Flag(kept=True)
TEXTS = ListOf(TEXT)
SINGLE_OR_TEXTS = ListOf(TEXT, single=True)
LOOSE_TEXTS = ListOf(LOOSE)
# A bare `KEY` takes its value from the environment; `KEY=` is empty.
PAIRS = MapOf(Text(loose=True, nullable=True), pairs=True)


class Labels(MapOf):
    """Key-value pairs in which a missing value becomes an empty string."""

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        labels = MapOf.read(self, node, path, reader)
        if not isinstance(labels.value, dict):
            return labels
        entries = {
            name: entry if entry.value is not None or entry.tag else entry.with_value("")
            for name, entry in labels.items()
        }
        return labels.with_value(entries)


LABELS = Labels(Text(loose=True, nullable=True), pairs=True)
OPTIONS = MapOf(LOOSE)


class Command(Kind):
    """An argument vector, which a later file replaces entirely. Null selects the image's."""

    nullable = kept = True

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if node.value is None:
            return None
        if isinstance(node.value, str):
            return short_syntax.command(node, path, reader)
        return ListOf(LOOSE, replaces=True).read(node, path, reader).value


class ContainerName(Kind):
    """A `container_name`, which is empty if its variable is not set."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        name, pattern = TEXT.read(node, path, reader).value, "[a-zA-Z0-9][a-zA-Z0-9_.-]+"
        if not re.search(pattern, name):
            problem = f"'{name}' does not match pattern '{pattern}'"
            raise reader.fail(node, path, problem, "a name has at least two characters")
        return name


class Count(Kind):
    """A device count, where `all` is -1."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        return -1 if node.value == "all" else INT.read(node, path, reader).value


class Microseconds(Kind):
    """A number of microseconds, or a duration."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if isinstance(node.value, str) and not node.value.isdigit():
            return parse_duration_ns(TIME.read(node, path, reader).value) // 1000
        return INT.read(node, path, reader).value


class PullPolicy(Kind):
    """A `pull_policy` value."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        policies = ("always", "never", "build", "if_not_present", "missing", "daily", "weekly")
        if isinstance(node.value, str) and re.fullmatch(r"every_(\d+[wdhms])+", node.value):
            return node.value
        policy = Choice((*policies, "refresh")).read(node, path, reader).value
        return "missing" if policy == "if_not_present" else policy


class Test(Kind):
    """A health check test: `NONE`, `CMD …`, `CMD-SHELL …` or a shell command line."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if isinstance(node.value, str):
            return short_syntax.health_test(node.value)
        args = ListOf(LOOSE, replaces=True).read(node, path, reader)
        first = args.value[0].value if args.value else ""
        if first not in ("NONE", "CMD", "CMD-SHELL"):
            problem = 'must start either by "CMD", "CMD-SHELL" or "NONE"'
            raise reader.fail(node, path, problem, f"for example ['CMD', '{first or 'true'}', …]")
        return args.value


class Ulimit(RecordKind):
    """A ulimit: one number for both limits, or separate soft and hard limits."""

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        if isinstance(node.value, dict):
            return RecordKind.read(self, node, path, reader)
        return INT.read(node, path, reader)


class Hosts(Kind):
    """Extra entries for /etc/hosts."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        return [Node(text, node.mark) for text in short_syntax.host_entries(node, path, reader)]

    def merge(self, old: Node, new: Node) -> Node:
        return ListOf(TEXT).merge(old, new)


class Logging(RecordKind):
    """A logging configuration. If a later file changes the driver, earlier options are dropped."""

    def merge(self, old: Node, new: Node) -> Node:
        before, after = old.get("driver"), new.get("driver")
        if before is not None and after is not None and before.value != after.value:
            return new
        return RecordKind.merge(self, old, new)


class Context(Kind):
    """A build context: a directory, made absolute, or a URL or service, left unchanged."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        text = TEXT.read(node, path, reader).value
        if "://" in text or text.startswith(("git@", "github.com/", "service:")):
            return text
        return reader.locate(text)


class Mount(RecordKind):
    """One entry of `volumes`."""

    def read(self, node: Node, path: str, reader: FileContext) -> Node:
        mount = RecordKind.read(self, node, path, reader)
        kind, source = mount.get("type"), mount.get("source")
        if kind is not None and kind.value == "bind" and source is not None:
            mount.value["source"] = PATH.read(source, path, reader)
        target = mount.get("target")
        if target is None:
            raise reader.fail(node, path, "missing a mount target", "add 'target: /path/inside'")
        if target.value.startswith("/"):  # files are merged by target, however it is spelled
            mount.value["target"] = target.with_value(posixpath.normpath(target.value))
        return mount


class External(Kind):
    """`external: true`, or the `external.name` form of version 2 files."""

    def convert(self, node: Node, path: str, reader: FileContext) -> Any:
        if isinstance(node.value, dict):
            return RecordKind({"name": TEXT}).read(node, path, reader).value
        return FLAG.read(node, path, reader).value


CONTEXTS = MapOf(Context(), pairs=True)


def port_key(port: dict[str, Node]) -> object:
    implied = {"host_ip": "", "target": 0, "published": "", "protocol": "tcp"}
    return tuple(port[name].value if name in port else default for name, default in implied.items())


def target_of(mount: dict[str, Node]) -> object:
    return mount["target"].value


def source_or_target(mount: dict[str, Node]) -> object:
    return (mount.get("target") or mount["source"]).value


MOUNTED = ListOf(
    RecordKind(
        {"source": TEXT, "target": TEXT, "uid": LOOSE, "gid": LOOSE, "mode": Mode()},
        needs=("source",),
    ),
    expand=short_syntax.long_file_reference,
    key=source_or_target,
)
ULIMITS = MapOf(Ulimit({"soft": INT, "hard": INT}))
