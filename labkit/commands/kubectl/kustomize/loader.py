"""The files of a kustomization: finding them, restricting where they may be, checking types."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import yaml

from labkit.base.errors import CommandError
from labkit.base.shapes import shape_error
from labkit.base.text_files import decode, describe_yaml_error
from labkit.base.yaml_loader import load_documents
from labkit.commands.kubectl.real_client import USE_REAL_KUBECTL

_FILE_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_STRINGS = {"*": str}
_OPTIONS = {
    **dict.fromkeys(("labels", "annotations"), _STRINGS),
    **dict.fromkeys(("disableNameSuffixHash", "immutable"), bool),
}
_GENERATOR = {
    **dict.fromkeys(("name!", "namespace", "behavior", "type", "env"), str),
    **{field: [str] for field in ("literals", "files", "envs")},
    "options": _OPTIONS,
}
_PATCH = {"path": str, "patch": str, "target": _STRINGS}
_SHAPE = {
    **dict.fromkeys(("apiVersion", "kind", "namePrefix", "nameSuffix", "namespace"), str),
    **{field: [str] for field in ("bases", "components", "patchesStrategicMerge", "resources")},
    "commonAnnotations": _STRINGS,
    "commonLabels": _STRINGS,
    "configMapGenerator": [_GENERATOR],
    "generatorOptions": _OPTIONS,
    # As a number, `newTag: 1.10` would select the tag 1.1; kustomize refuses it too.
    "images": [{"name!": str, "newName": str, "newTag": str, "digest": str}],
    "labels": [{"pairs!": _STRINGS, "includeSelectors": bool, "includeTemplates": bool}],
    "metadata": {},
    "patches": [_PATCH],
    "patchesJson6902": [_PATCH],
    "replicas": [{"name!": str, "count!": int}],
    "secretGenerator": [_GENERATOR],
}


class Root:
    """The directory of one kustomization. All its methods raise CommandError."""

    def __init__(
        self, folder: Path, *, is_restricted: bool, parents: tuple[Path, ...] = ()
    ) -> None:
        self.folder = Path(os.path.realpath(folder))
        self._is_restricted = is_restricted
        self._parents = parents
        if self.folder in parents:
            raise CommandError(f"error: cycle detected: {self.folder} includes itself")

    def child(self, name: str) -> Root:
        """Return the root of a base or component, which may be outside this directory."""
        parents = (*self._parents, self.folder)
        return Root(self.folder / name, is_restricted=self._is_restricted, parents=parents)

    def read_file(self, name: str, operation: str) -> bytes:
        """Return the content of a file that the kustomization names.

        Symbolic links are resolved first, so that a downloaded kustomization cannot put the user's
        private files into a cluster.
        """
        try:
            path = Path(os.path.realpath(self.folder / name))
            if self._is_restricted and not path.is_relative_to(self.folder):
                raise CommandError(
                    f"error: {operation}: security; file '{path}' is not in or below "
                    f"'{self.folder}'",
                    hint="move the file there, or use kubectl kustomize --load-restrictor "
                    "LoadRestrictionsNone",
                )
            return path.read_bytes()
        except (OSError, ValueError) as error:
            reason = str(getattr(error, "strerror", error)).lower()
            raise CommandError(f"error: {operation}: open {self.folder / name}: {reason}") from None

    def read_kustomization(self) -> dict[str, Any]:
        """Return the kustomization file's fields, with their types checked."""
        name = next((name for name in _FILE_NAMES if os.path.isfile(self.folder / name)), None)
        if name is None:
            names = "', '".join(_FILE_NAMES)
            raise CommandError(
                f"error: unable to find one of '{names}' in directory '{self.folder}'"
            )
        documents = self._read_documents(name, "reading the kustomization")
        fields = documents[0] if documents else {}
        if mismatch := shape_error(fields, _SHAPE):
            raise CommandError(f"error: invalid Kustomization {self.folder / name}: {mismatch}")
        if unknown := sorted(fields.keys() - _SHAPE.keys()):
            raise CommandError(
                f'error: invalid Kustomization: json: unknown field "{unknown[0]}"',
                hint=f"labkit's kubectl supports only the common fields. {USE_REAL_KUBECTL}",
            )
        if not any(fields.values()):
            raise CommandError("error: kustomization.yaml is empty")
        _fill_empty_strings(fields, _SHAPE)
        return fields

    def read_patches(self, entry: dict[str, Any]) -> list[Any]:
        """Return the strategic merge patches and JSON patches of one entry of `patches`."""
        if entry.get("patch"):
            patches = _parse(entry["patch"], "unable to read a patch")
        elif entry.get("path"):
            patches = self._read_documents(entry["path"], "unable to read a patch")
        else:
            raise CommandError("error: each of patches must have a path or a patch")
        for patch in patches:
            shape = [{"op!": str, "path!": str}] if isinstance(patch, list) else {"metadata": {}}
            if mismatch := shape_error(patch, shape, "patch"):
                raise CommandError(f"error: unable to read a patch: {mismatch}")
        return [patch for patch in patches if patch]

    def _read_documents(self, name: str, operation: str) -> list[Any]:
        source = str(self.folder / name)
        return _parse(decode(self.read_file(name, operation), source), source)


def _fill_empty_strings(value: Any, shape: Any) -> None:
    """Replace an empty value in each mapping of strings with "", as Go's decoder does."""
    if value is None:
        return
    if shape is _STRINGS:
        value.update({key: text or "" for key, text in value.items()})
    elif isinstance(shape, list):
        for item in value:
            _fill_empty_strings(item, shape[0])
    elif isinstance(shape, dict):
        for field, field_shape in shape.items():
            _fill_empty_strings(value.get(field.removesuffix("!")), field_shape)


def _parse(text: str, source: str) -> list[Any]:
    try:
        return load_documents(text)
    except yaml.YAMLError as error:
        raise CommandError(f"error: {source}: {describe_yaml_error(error, text)}") from None
