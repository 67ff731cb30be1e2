"""The scripts of drills and incidents, which no shell reads.

Each line is a `docker`, `kubectl`, `helm` or `labkit` command, or `sh FILE` for another such
script. A command may end with `| grep WORD` and `> FILE`, or with a here-document up to `EOF`.
`labkit until PATTERN -- COMMAND` waits like `%lab until`. Blank lines and comments are skipped.
"""

from __future__ import annotations

import re
import shlex
import textwrap

from labkit.base.errors import InvalidParameter

_PROGRAMS = ("docker", "kubectl", "helm", "labkit", "sh")
_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""")
_SUPPORTED_END = re.compile(r"( \| grep \S+)?( > \S+)?$")
_SHELL_SYNTAX = re.compile(r"(?<!\S)(&&?|\|\|?|\d?>>?(&\d|/\S+)?|<<?|#)(?!\S)|;(?!\S)|\$\(|`")


def command_lines(script: str) -> list[tuple[str, str]]:
    """Return each command of a script with its here-document. Raises InvalidParameter."""
    lines = iter(textwrap.dedent(script).replace("\\\n", "").split("\n"))
    commands = []
    for line in map(str.strip, lines):
        if not line or line.startswith("#"):
            continue
        command, stdin = line.removesuffix(" <<EOF"), ""
        _require_supported(command)
        if command != line:
            for text in lines:
                if text.rstrip() == "EOF":
                    break
                stdin += f"{text}\n"
            else:
                raise InvalidParameter(
                    f"cannot run `{line}`: its here-document does not end",
                    hint="add a line with only EOF, indented like the command",
                )
        commands.append((command, stdin))
    return commands


def _require_supported(command: str) -> None:
    try:
        program, *args = shlex.split(command)
    except ValueError as error:
        raise InvalidParameter(
            f"cannot run `{command}`: {str(error).lower()}",
            hint="a command has one line, unless that ends with a backslash",
        ) from None
    if program not in _PROGRAMS or not args or (program == "sh" and args[0].startswith("-")):
        raise InvalidParameter(
            f"cannot run `{command}`: a script has only docker, kubectl, helm and labkit commands",
            hint="run it in a container with `docker exec`; to wait, write "
            "`labkit until PATTERN -- COMMAND`",
        )
    if syntax := _SHELL_SYNTAX.search(_SUPPORTED_END.sub("", _QUOTED.sub("_", command))):
        raise InvalidParameter(
            f"cannot run `{command}`: no shell reads a script, so {syntax[0]} has no meaning",
            hint="give each command a line of its own, or pass it to a container's sh -c '…'",
        )
