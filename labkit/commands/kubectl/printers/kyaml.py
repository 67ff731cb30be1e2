"""The output format KYAML (KEP-5295): YAML in flow style, in which every string value is quoted."""

from __future__ import annotations

import json
import re
from typing import Any

from labkit.base.files.yaml_loader import is_number

_INDENT = "  "
_PLAIN_KEY = re.compile(r"\w([\w./-]*\w)?")
_OTHER_TYPES = re.compile(r"(?i:null|true|false|yes|no|on|off|nan|inf|[ynft])|\d{4}-\d\d?-\d\d?")
_UNPRINTABLE = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def as_kyaml(value: Any) -> str:
    """Serialize a value as one KYAML document with sorted keys."""
    return f"---\n{_format(value, '')}\n"


def _format(value: Any, indent: str) -> str:
    inner = indent + _INDENT
    if isinstance(value, dict) and value:
        fields = (f"{inner}{_key(key)}: {_format(value[key], inner)},\n" for key in sorted(value))
        return f"{{\n{''.join(fields)}{indent}}}"
    if isinstance(value, list) and value:
        if all(isinstance(item, dict | list) for item in value):  # their brackets share lines
            return f"[{', '.join(_format(item, indent) for item in value)}]"
        items = (f"{inner}{_format(item, inner)},\n" for item in value)
        return f"[\n{''.join(items)}{indent}]"
    if isinstance(value, str):
        return _folded(value, inner) if "\n" in value else _quoted(value)
    return json.dumps(value)


def _key(key: str) -> str:
    is_plain = _PLAIN_KEY.fullmatch(key) and not _OTHER_TYPES.fullmatch(key) and not is_number(key)
    return key if is_plain else _quoted(key)


def _quoted(text: str) -> str:
    quoted = json.dumps(text, ensure_ascii=False)
    return _UNPRINTABLE.sub(lambda match: f"\\u{ord(match[0]):04x}", quoted)


def _folded(text: str, indent: str) -> str:
    """Format a string with one line for each of its own. A backslash keeps leading spaces."""
    lines = (_quoted(line)[1:-1] for line in re.findall(r"[^\n]*\n|[^\n]+", text))
    body = "".join(indent + ("\\" if line[0] == " " else " ") + line + "\\\n" for line in lines)
    return f'"\\\n{body}{indent}"'
