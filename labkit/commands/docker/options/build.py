"""Validators for the flag values of `docker build`."""

from __future__ import annotations

from labkit.base.errors import CommandError
from labkit.commands.docker.options.reference import parse_image_name
from labkit.commands.docker.options.validators import VALIDATORS as RUN_VALIDATORS
from labkit.commands.docker.options.validators import validate_environment
from labkit.commands.grammar.flags import Validators


def _tag(text: str) -> str:
    try:
        parse_image_name(text)
    except CommandError as error:
        raise ValueError(error.message) from None
    return text


VALIDATORS: Validators = {
    "build-arg": validate_environment,
    "tag": _tag,
    **{name: RUN_VALIDATORS[name] for name in ("add-host", "memory-swap", "ulimit")},
}
