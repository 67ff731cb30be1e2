"""What people and programs compare of a help text: usage, names, kinds of value. Not its prose."""

import re

_FLAG = re.compile(r"^ +(?:-(\w), )?--([\w-]+)(?: ([\w.]+))?(?= {2,}|$)", re.MULTILINE)
_COMMAND = re.compile(r"^  ([a-z][\w-]*)\*? {2,}\S", re.MULTILINE)
_USAGE = re.compile(r"^Usage:  .*$", re.MULTILINE)


def help_shape(text: str) -> tuple[list[str], list[tuple[str, str, str]], list[str]]:
    return _USAGE.findall(text), _FLAG.findall(text), sorted(_COMMAND.findall(text))


def without_prose(text: str) -> str:
    """The text of a help with a "…" for each sentence, of the same shape; other texts as they are.

    What Docker's client explains is its authors', so recordings of it leave that out.
    """
    if "Options:\n" not in text and "Commands:\n" not in text:
        return text
    usage, _, _ = help_shape(text)
    heads = [match.group() for match in _FLAG.finditer(text)]
    commands = [f"  {match.group(1)}" for match in _COMMAND.finditer(text)]
    parts = [*usage]
    parts += ["Commands:", *(f"{command}  …" for command in commands)] if commands else []
    parts += ["Options:", *(f"{head}  …" for head in heads)] if heads else []
    return "\n".join(parts) + "\n"
