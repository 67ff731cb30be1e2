"""Parsing of YAML manifests, and serialization to YAML and JSON in kubectl's style."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

import yaml

from labkit.base.errors import CommandError
from labkit.base.files.text_files import decode, describe_yaml_error
from labkit.base.files.yaml_loader import is_number, load_documents

_AMBIGUOUS_SCALAR = re.compile(r"(?:y|Y|n|N|[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?)\Z")


class _Dumper(yaml.SafeDumper):
    """A dumper in kubectl's style: lists are not indented and ambiguous strings are quoted."""

    def ignore_aliases(self, data: Any) -> bool:
        del data
        return True


def _implicit_tag(dumper: Any, value: str) -> str:
    return str(dumper.resolve(yaml.ScalarNode, value, (True, False)))


def _represent_str(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    tag, style = "tag:yaml.org,2002:str", None
    if "\n" in value:
        style = "|"
    elif _AMBIGUOUS_SCALAR.match(value) or is_number(value) or _implicit_tag(dumper, value) != tag:
        style = '"'
    return dumper.represent_scalar(tag, value, style)


_Dumper.add_representer(str, _represent_str)


def as_yaml(value: Any) -> str:
    """Serialize a value as YAML with sorted keys."""
    text: str = yaml.dump(
        value, Dumper=_Dumper, default_flow_style=False, allow_unicode=True, width=80
    )
    return text


def as_json(value: Any) -> str:
    """Serialize a value as indented JSON with sorted keys."""
    return json.dumps(value, indent=4, sort_keys=True, ensure_ascii=False) + "\n"


def read_yaml(data: bytes, source: str) -> Iterator[dict[str, Any]]:
    """Yield each manifest in a YAML stream. Raises CommandError with the line number."""
    text = decode(data, source)
    try:
        for value in load_documents(text):
            if not isinstance(value, dict) or not value.get("kind"):
                raise CommandError(
                    f'error: error validating "{source}": error validating data: [apiVersion not '
                    "set, kind not set]; if you choose to ignore these errors, turn validation off "
                    "with --validate=false"
                )
            yield value
    except yaml.YAMLError as error:
        raise CommandError(
            f"error: error parsing {source}: error converting YAML to JSON: yaml: "
            f"{describe_yaml_error(error, text)}"
        ) from None
