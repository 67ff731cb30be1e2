"""The effect of each instruction on the image configuration, and its text in the history.

The text matches the classic builder, including Go's formatting: `CMD ["a" "b"]` without commas,
`VOLUME [/a /b]`, and a struct literal for HEALTHCHECK.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.dockerapi.quantities import format_duration
from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile.instructions import CommandLine, Healthcheck

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_PORT = re.compile(r"(?:[\d.:\[\]a-fA-F-]*:)?(\d{1,5})(?:-(\d{1,5}))?(?:/([A-Za-z]+))?\Z")


def shell_of(config: Mapping[str, Any]) -> list[str]:
    """Return the shell arguments that precede a command in shell form."""
    return list(config.get("Shell") or ["/bin/sh", "-c"])


def nop(config: Mapping[str, Any], comment: str, *, tight: bool = False) -> str:
    """Return the history text of a step that runs nothing.

    COPY, ADD and WORKDIR have one space less (`tight`).
    """
    return f"{' '.join(shell_of(config))} #(nop) {'' if tight else ' '}{comment}"


def command_argv(config: Mapping[str, Any], command: CommandLine) -> list[str]:
    """Return a command's argument vector; the shell form is passed to the image's shell."""
    if command.is_shell and command.words:
        return [*shell_of(config), *command.words]
    return list(command.words)


def _quoted(text: str) -> str:
    """Quote a string like Go's %q."""
    return json.dumps(text, ensure_ascii=False)


def go_list(words: Sequence[str], *, quoted: bool) -> str:
    """Format a list like Go's %q or %v."""
    return f"[{' '.join(_quoted(word) if quoted else word for word in words)}]"


_last_read: tuple[Sequence[str], Mapping[str, str]] = ((), {})


def environment_of(config: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the config's Env as an ordered mapping.

    The last result is cached, because every instruction needs it and few change it.
    """
    global _last_read
    entries = config.get("Env") or ()
    cached_entries, environment = _last_read
    if entries is not cached_entries:
        pairs = (entry.partition("=") for entry in entries)
        environment = {name: value for name, _, value in pairs}
        _last_read = entries, environment
    return environment


def set_environment(config: Mapping[str, Any], values: Mapping[str, str]) -> dict[str, Any]:
    """Return the configuration with `values` added to Env; existing names keep their position."""
    global _last_read
    current = environment_of(config)
    merged = {**current, **values}
    if values.keys().isdisjoint(current):
        entries = [
            *(config.get("Env") or ()),
            *(f"{name}={value}" for name, value in values.items()),
        ]
    else:
        entries = [f"{name}={value}" for name, value in merged.items()]
    _last_read = entries, merged
    return {**config, "Env": entries}


def parse_exposed_ports(words: Sequence[str]) -> list[str]:
    """Expand `80`, `80/udp` or `8000-8002/tcp` to single ports. Raises InvalidParameter.

    Like Docker, it accepts `8080:80` and ignores the host port, which only `docker run -p` sets.
    """
    ports = []
    for spec in words:
        match = _PORT.match(spec)
        first = int(match[1]) if match else 0
        last = int(match[2] or first) if match else 0
        protocol = (match[3] or "tcp").lower() if match else ""
        if match is None or not 0 < first <= last <= 65535:
            raise InvalidParameter(f"invalid containerPort: {spec}")
        if protocol not in ("tcp", "udp", "sctp"):
            raise InvalidParameter(f"invalid proto: {match[3]}")
        ports += [f"{port}/{protocol}" for port in range(first, last + 1)]
    return ports


def workdir(config: Mapping[str, Any], path: str) -> str:
    """Return the new WorkingDir, resolving `path` relative to the current one."""
    if not path:
        raise InvalidParameter("cannot normalize nothing")
    return posixpath.normpath(posixpath.join("/", config.get("WorkingDir") or "/", path)).replace(
        "//", "/"
    )


def healthcheck_config(found: Healthcheck) -> tuple[dict[str, Any], str]:
    """Return the Healthcheck object of the configuration, and its text in the history."""
    if found.test == ("NONE",):
        # Docker's history shows this struct as Go prints it, with the retry count as a character.
        return {"Test": ["NONE"]}, 'HEALTHCHECK &{["NONE"] "0s" "0s" "0s" "0s" \'\\x00\'}'
    times = {
        "Interval": found.interval_ns,
        "Timeout": found.timeout_ns,
        "StartPeriod": found.start_period_ns,
        "StartInterval": found.start_interval_ns,
    }
    value: dict[str, Any] = {"Test": list(found.test)}
    value |= {name: time for name, time in times.items() if time}
    if found.retries:
        value["Retries"] = found.retries
    durations = " ".join(f'"{format_duration(time)}"' for time in times.values())
    history_text = (
        f"HEALTHCHECK &{{{go_list(found.test, quoted=True)} {durations} {_rune(found.retries)}}}"
    )
    return value, history_text


def _rune(value: int) -> str:
    """Format a small integer like Go's %q: as a character literal."""
    names = {7: "\\a", 8: "\\b", 9: "\\t", 10: "\\n", 11: "\\v", 12: "\\f", 13: "\\r"}
    if value in names:
        return f"'{names[value]}'"
    return f"'\\x{value:02x}'" if value < 32 else f"'{chr(min(value, 0x10FFFF))}'"


def argument_prefix(told: Mapping[str, str], silent: Mapping[str, str]) -> str:
    """Return the prefix `|1 X=y ` with a RUN's build arguments, which is part of its cache key.

    The arguments in `told` are listed; of those in `silent`, only their presence is recorded.
    """
    if not told:
        return "|0 " if silent else ""
    assignments = " ".join(f"{name}={told[name]}" for name in sorted(told))
    # No command starts with `|`, and the count separates the arguments from a command that starts
    # with `x=y` (moby's prependEnvOnCmd).
    return f"|{len(told)} {assignments} "
