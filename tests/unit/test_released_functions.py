"""A call written for the first release still fits: its functions take what they took.

`released_functions.txt` has a line for each function that programs, chapters and exercises of that
release could call, with its parameters. A released function adds a line; no line is ever changed.
"""

from __future__ import annotations

import importlib
import inspect
from pathlib import Path

import pytest

LINES = Path(__file__).with_name("released_functions.txt").read_text().splitlines()


@pytest.mark.parametrize("line", LINES)
def test_a_call_written_for_the_first_release_still_binds(line: str) -> None:
    name, _, parameters = line.removesuffix(")").partition("(")
    module, _, function = name.partition(":")
    now = inspect.signature(getattr(importlib.import_module(module), function))
    then = inspect.signature(eval(f"lambda {parameters}: None")).parameters.values()
    needed = [parameter for parameter in then if parameter.default is parameter.empty]
    for given in (list(then), needed):
        in_order = [
            parameter.name
            for parameter in given
            if parameter.kind is parameter.POSITIONAL_OR_KEYWORD
        ]
        by_name = {
            parameter.name: parameter.name
            for parameter in given
            if parameter.kind is parameter.KEYWORD_ONLY
        }
        bound = now.bind(*in_order, **by_name).arguments
        assert {parameter: bound[parameter] for parameter in in_order} == {
            parameter: parameter for parameter in in_order
        }
