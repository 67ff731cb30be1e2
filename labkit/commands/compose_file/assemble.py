"""Assembly of Compose files into one tree: interpolation, `extends`, `include` and merging."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.interpolate import (
    InvalidTemplate,
    MissingVariable,
    Unset,
    substitute,
)
from labkit.commands.compose_file.kinds import FileContext, child_path
from labkit.commands.compose_file.locate import ProjectLocation, add_variables, read_source
from labkit.commands.compose_file.nodes import ComposeFileError, Node, Source, nearest, plain
from labkit.commands.compose_file.schema import FILE, SECTIONS, SERVICE

_FILES_MAX = 200
_DEPTH_MAX = 50
_VALUES_MAX = 16 << 20  # characters
_SECTIONS = ("services", "networks", "volumes", "secrets", "configs", "models")


class Interpolation:
    """Variable substitution in a tree, with a limit on the total size of a project's results."""

    def __init__(
        self, values: Mapping[str, str], unset: Unset, room: list[int], nests: bool = True
    ) -> None:
        self.nests = nests
        self.values = values
        self.unset = unset
        self.room = room

    def tree(self, node: Node, path: str) -> Node:
        """Return the tree with variables substituted in its values. Keys are unchanged."""
        value = node.value
        if isinstance(value, str):
            return node.with_value(self.text(node, path)) if "$" in value else node
        if isinstance(value, dict):
            return node.with_value(
                {name: self.tree(entry, child_path(path, name)) for name, entry in value.items()}
            )
        if isinstance(value, list):
            return node.with_value(
                [self.tree(entry, child_path(path, index)) for index, entry in enumerate(value)]
            )
        return node

    def text(self, node: Node, path: str) -> str:
        try:
            text = substitute(node.value, self.values, self.unset, nests=self.nests)
        except InvalidTemplate as error:
            advice = "a single dollar is written $$"
            if default := re.search(r"(?<!\$)\$\{(\w+)(?::=|=|:(?![-?+]))([^}]*)\}", node.value):
                advice = f"a default follows ':-', as in ${{{default[1]}:-{default[2]}}}"
            elif re.search(r"(?<!\$)\$\{[^}]*$", node.value):
                advice = "the closing } is missing"
            raise ComposeFileError(
                f"invalid interpolation format for {path}.\n"
                f"You may need to escape any $ with another $.\n{error}",
                node.mark,
                advice,
            ) from None
        except MissingVariable as error:
            raise ComposeFileError(
                f"error while interpolating {path}: {error}",
                node.mark,
                "set it in the shell, or in the file .env",
            ) from None
        self.room[0] -= len(text)
        if self.room[0] < 0:
            raise ComposeFileError("the interpolated values are too long in total", node.mark)
        return text


class ProjectLoader:
    """The loader of one project's files and of the files that they extend or include."""

    def __init__(
        self, where: ProjectLocation, *, stdin: str | None, cwd: Path, raw: bool = False
    ) -> None:
        self.where = where
        self.stdin = stdin
        self.cwd = cwd
        self.raw = raw
        self.texts: dict[str, list[Node]] = {}
        self.room = [_VALUES_MAX]
        self.bases: dict[tuple[str, int], Node] = {}

    def project(self) -> Node:
        """Return the merged tree of all the project's files."""
        home = self.where.environment.get("HOME", "")
        reader = FileContext("", self.where.folder, home, self.raw, self.where.warn)
        return self.files(self.where.files, reader, self.where.environment, ())

    def files(
        self,
        paths: Sequence[str],
        reader: FileContext,
        values: Mapping[str, str],
        including: tuple[str, ...],
    ) -> Node:
        merged: Node | None = None
        for path in paths:
            file_reader = replace(reader, file=path if path != "-" else "(stdin)")
            for document in self.documents(path):
                is_first = merged is None and not _inherits(document)
                tree = self.read(document, replace(file_reader, is_first=is_first), values)
                self.include(tree, file_reader, values, (*including, path))
                self.extend_all(tree, file_reader, values)
                merged = tree if merged is None else FILE.merge(merged, tree)
        if merged is None:
            raise ComposeFileError("empty compose file", advice="begin with 'services:'")
        return merged

    def name(self) -> Node | None:
        """Return the `name:` of the last file that has one. It is read first, as values may
        use it.
        """
        name_node = None
        for path in self.where.files:
            for document in self.documents(path):
                name_node = document.get("name") or name_node
        if name_node is None or self.raw:
            return name_node
        return self.interpolation(self.where.environment).tree(name_node, "name")

    def interpolation(self, values: Mapping[str, str]) -> Interpolation:
        """Return an interpolator for `values` that shares the project's size budget."""
        return Interpolation(values, self.where.unset, self.room, self.where.nests_variables)

    def documents(self, path: str) -> list[Node]:
        """Return the YAML documents of a file, parsing it only once."""
        if path not in self.texts:
            self.texts[path] = self.parsed(path)
        return self.texts[path]

    def parsed(self, path: str) -> list[Node]:
        if len(self.texts) >= _FILES_MAX:
            raise ComposeFileError(f"more than {_FILES_MAX} files are included or extended")
        if path == "-":
            source = Source("(stdin)", self.stdin or "")
        else:
            relative = os.path.relpath(path, self.cwd)
            source = read_source(path, path if relative.startswith("..") else relative)
        documents = parse(source)
        for document in documents:
            if not isinstance(document.value, dict):
                raise ComposeFileError(
                    "top-level object must be a mapping", document.mark, "begin with 'services:'"
                )
            if "version" in document.value:
                self.where.warn(
                    f"{path}: the attribute `version` is obsolete, it will be ignored, "
                    "please remove it to avoid potential confusion"
                )
        return documents

    def read(self, document: Node, reader: FileContext, values: Mapping[str, str]) -> Node:
        if not self.raw:
            document = self.interpolation(values).tree(document, "")
        return FILE.read(document, "", reader)

    # --- extends

    def extend_all(self, tree: Node, reader: FileContext, values: Mapping[str, str]) -> None:
        """Resolve `extends` for every service of a file, and remove the key."""
        services = tree.get("services")
        for name, _ in list(services.items()) if services else ():
            self.extended(tree, name, reader, values, ())

    def extended(
        self,
        tree: Node,
        name: str,
        reader: FileContext,
        values: Mapping[str, str],
        through: tuple[tuple[str, str], ...],
    ) -> Node:
        services = tree.value["services"].value
        service: Node = services[name]
        extends = service.get("extends")
        if extends is None or extends.tag == "reset":
            return service
        if (reader.file, name) in through:
            chain = "\n  extends ".join(f"{link} in {file}" for file, link in through)
            raise ComposeFileError(
                f"Circular reference:\n  {chain}\n  extends {name} in {reader.file}", extends.at()
            )
        if len(through) >= _DEPTH_MAX:
            problem = f"{name} extends a chain of more than {_DEPTH_MAX} services"
            raise ComposeFileError(problem, extends.at())
        through = (*through, (reader.file, name))
        base_name = extends.value["service"].value
        file = extends.get("file")
        if file is not None:
            path = reader.locate(file.value)
            reader = replace(reader, file=path, folder=Path(path).parent)
            tree = self.base(path, file, reader, values)
        base_services = tree.get("services")
        if base_services is None or base_name not in base_services.value:
            names = () if base_services is None else base_services.value
            raise ComposeFileError(
                f'cannot extend service "{name}" in {through[-1][0]}: '
                f'service "{base_name}" not found' + (f" in {reader.file}" if file else ""),
                extends.at(),
                nearest(base_name, names),
            )
        base = self.extended(tree, base_name, reader, values, through)
        overrides = service.with_value({k: v for k, v in service.items() if k != "extends"})
        services[name] = replace(SERVICE.merge(base, overrides), key=service.key)
        return services[name]  # type: ignore[no-any-return]

    def base(
        self, path: str, mention: Node, reader: FileContext, values: Mapping[str, str]
    ) -> Node:
        """Return the tree of a file that services extend, reading it only once."""
        if (tree := self.bases.get((path, id(values)))) is not None:
            return tree
        with _errors_at(mention):
            documents = self.documents(path)
        tree = mention.with_value({})
        for document in documents:
            tree = FILE.merge(tree, self.read(document, reader, values))
        self.bases[path, id(values)] = tree
        return tree

    # --- include

    def include(
        self,
        tree: Node,
        reader: FileContext,
        values: Mapping[str, str],
        including: tuple[str, ...],
    ) -> None:
        """Load each `include` as a separate project and import its definitions."""
        includes: Node | None = tree.value.pop("include", None)
        for entry in includes.value if includes else ():
            paths = [reader.locate(path_node.value) for path_node in entry.value["path"].value]
            if repeated := next((candidate for candidate in paths if candidate in including), None):
                chain = "\n include ".join((*including, repeated))
                raise ComposeFileError(f"include cycle detected:\n{chain}", entry.at())
            if len(including) > _DEPTH_MAX:
                problem = f"more than {_DEPTH_MAX} files include one another"
                raise ComposeFileError(problem, entry.at())
            project_directory = Path(paths[0]).parent
            if (directory := entry.get("project_directory")) is not None:
                project_directory = Path(reader.locate(directory.value))
            env_files = [
                reader.locate(path_node.value) for path_node in _entries(entry.get("env_file"))
            ]
            if not env_files and os.path.isfile(project_directory / ".env"):
                env_files = [str(project_directory / ".env")]
            with _errors_at(entry):
                include_values = {**values, **add_variables(self.where, env_files, values)}
            with _errors_at(entry):
                included = self.files(
                    paths, replace(reader, folder=project_directory), include_values, including
                )
            _import(tree, included, entry)


@contextmanager
def _errors_at(node: Node) -> Iterator[None]:
    """Attach the position of `node`, which refers to a file, to errors that have no position."""
    try:
        yield
    except ComposeFileError as error:
        if error.mark is not None:
            raise
        raise ComposeFileError(error.reason, node.at(), error.advice) from None


def _inherits(document: Node) -> bool:
    """Return whether a file includes another or extends a service."""
    services = document.get("services")
    extends = (service.get("extends") for _, service in (services.items() if services else ()))
    return "include" in document.value or any(extends)


def _entries(node: Node | None) -> list[Node]:
    return [] if node is None else list(node.value)


def _import(tree: Node, included: Node, entry: Node) -> None:
    """Add the included definitions to `tree`. Those that it already has amend them."""
    for section in _SECTIONS:
        imported = included.get(section)
        if imported is None:
            continue
        target = tree.value.setdefault(section, entry.with_value({}))
        for name, definition in imported.items():
            existing = target.value.get(name)
            if existing is None or plain(existing) == plain(definition):
                target.value[name] = definition
            elif section in SECTIONS:
                amended = SECTIONS[section].merge(
                    entry.with_value({name: definition}), entry.with_value({name: existing})
                )
                target.value[name] = amended.value[name]
