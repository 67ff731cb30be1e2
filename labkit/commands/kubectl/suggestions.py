"""The link between kubectl's errors and warnings and the rules in `labkit.commands.advice`."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cache

from labkit.base.errors import CommandError, LabkitError
from labkit.client.diagnosis.kube_messages import explain_millibytes, explain_refusal
from labkit.client.selection import Selection
from labkit.commands.advice.manifests import explain_manifest, explain_unknown_fields
from labkit.commands.advice.typed_line import read_line
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.commands import GLOBAL, command_tree, normalize_args
from labkit.commands.kubectl.openapi import fields_at
from labkit.records.help_policy import Help

_STRICT = re.compile(r'(\w+) in version "[^"]*" cannot be handled as a \1: strict decoding error: ')
_UNKNOWN = re.compile(r'unknown field "([^"]+)"')


def hint_for_error(call: Call | None, message: str, selection: Selection) -> str | None:
    """Return a hint for an error message, or None if there is no suggestion."""
    if not selection.help.allows(Help.GENERAL):
        return None
    match = _STRICT.search(message)
    if call and match and (unknown := _UNKNOWN.findall(message, match.end())):
        return _unknown_fields_hint(call, match[1].lower(), unknown)
    if not selection.help.allows(Help.DIAGNOSIS):
        # A manifest that can be read and is then refused may be an incident's fault.
        return None if " is invalid" in message else explain_manifest(message)
    return explain_manifest(message) or explain_refusal(message)


def _unknown_fields_hint(call: Call, kind: str, unknown: list[str]) -> str | None:
    @cache
    def fields(path: str) -> list[str]:
        return [name for name, _ in fields_at(call.client, call.kinds, path)]

    try:
        return explain_unknown_fields(kind, unknown, fields)
    except LabkitError:
        return None


def advise_on_kubectl(
    text: str,
    argv: tuple[str, ...],
    error: str,
    kubectl: Callable[[Sequence[str]], str],
    selection: Selection,
    *,
    has_failed: bool = True,
) -> str | None:
    """Return advice for the line `text`, which expanded to `argv` and printed `error`."""
    from labkit.commands.advice.kubectl import explain_error, explain_output

    if not selection.help.allows(Help.GENERAL):
        return None
    explain = explain_error if has_failed else explain_output
    args = normalize_args(argv)
    # The whole tree imports every command, and only a misspelt one is compared with the others.
    tree = command_tree("" if has_failed else "".join(args[:1]))
    return explain(read_line(tree, text, args, GLOBAL), error, kubectl, selection)


def report_error(call: Call, error: CommandError) -> None:
    """Print the error and hint for one object, for commands that continue with the others."""
    call.warn(error.message)
    if hint := error.hint or hint_for_error(call, error.message, call.selection):
        call.surface.hint(hint)


def hint_for_warnings(call: Call) -> None:
    """Explain the server's warnings about unknown fields and about fractions of a byte."""
    for kind, warnings in call.warnings:
        fraction = re.search(r'fractional byte value "(\d{1,5}m)"', " ".join(warnings))
        is_allowed = fraction and call.client.selection.help.allows(Help.DIAGNOSIS)
        if fraction and is_allowed and (hint := explain_millibytes(fraction[1])):
            call.surface.hint(hint)
        unknown = [name for text in warnings for name in _UNKNOWN.findall(text)]
        if unknown and kind and (hint := _unknown_fields_hint(call, kind.lower(), unknown)):
            call.surface.hint(hint)
