"""Parsing of YAML manifests, and serialization to YAML and JSON in kubectl's style."""

from __future__ import annotations

import io
import json
import re
from functools import lru_cache
from typing import Any

import yaml

from labkit.base.files.yaml_loader import is_number

_AMBIGUOUS_SCALAR = re.compile(r"(?:y|Y|n|N|[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?)\Z")
_SURROGATE = re.compile("[\ud800-\udfff]")
_SCALARS = yaml.SafeDumper(io.StringIO())
_SCALARS_CACHED = 4096
# kubectl's emitter is a port of libyaml.
_Emitter: Any = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
_MAPPING = (
    yaml.MappingStartEvent(None, None, implicit=True, flow_style=False),
    yaml.MappingEndEvent(),
)
_SEQUENCE = (
    yaml.SequenceStartEvent(None, None, implicit=True, flow_style=False),
    yaml.SequenceEndEvent(),
)


def _reads_as_string(text: str) -> bool:
    if _AMBIGUOUS_SCALAR.match(text) or is_number(text):
        return False
    resolve: Any = _SCALARS.resolve
    return bool(resolve(yaml.ScalarNode, text, (True, False)) == _SCALARS.DEFAULT_SCALAR_TAG)


@lru_cache(_SCALARS_CACHED, typed=True)
def _scalar_event(value: str | float | None) -> yaml.ScalarEvent:
    """Return a scalar in kubectl's style, in which ambiguous strings have double quotes."""
    style = None
    if not isinstance(value, str):
        value = str(_SCALARS.represent_data(value).value)
    elif "\n" in value:
        style = "|"
    elif not _reads_as_string(value):
        style = '"'
    # Like Go's JSON decoder, replace a lone surrogate, which UTF-8 cannot hold.
    text = _SURROGATE.sub("\ufffd", value)
    return yaml.ScalarEvent(None, None, (True, True), text, style=style)


def _add_events(value: Any, events: list[yaml.Event]) -> None:
    if isinstance(value, dict):
        events.append(_MAPPING[0])
        for key in sorted(value):
            events.append(_scalar_event(key))
            _add_events(value[key], events)
        events.append(_MAPPING[1])
    elif isinstance(value, list | tuple):
        events.append(_SEQUENCE[0])
        for item in value:
            _add_events(item, events)
        events.append(_SEQUENCE[1])
    else:
        events.append(_scalar_event(value))


def as_yaml(value: Any) -> str:
    """Serialize a JSON value as YAML with sorted keys.

    `yaml.dump` takes several times as long, because it builds and resolves a node for each value.
    """
    events: list[yaml.Event] = [yaml.StreamStartEvent(), yaml.DocumentStartEvent()]
    _add_events(value, events)
    events += [yaml.DocumentEndEvent(), yaml.StreamEndEvent()]
    text: str = yaml.emit(events, Dumper=_Emitter, allow_unicode=True, width=80)
    return text


def as_json(value: Any) -> str:
    """Serialize a value as indented JSON with sorted keys."""
    return json.dumps(value, indent=4, sort_keys=True, ensure_ascii=False) + "\n"
