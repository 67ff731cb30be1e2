"""Flag parsing compatible with the Docker CLI (Go's pflag), driven by text tables.

A table has one flag per line: `-s, --name kind | help`. A flag without a kind is a boolean switch.
The help continues on the next line if that line begins with the bar. `!` before the dashes hides a
flag. The help `= --other` makes a flag an alias, and `= --other (deprecated)` also prints a
warning. A trailing `(default …)` in the help sets the default value.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from labkit.base.dockerapi.quantities import parse_bytes, parse_cpus, parse_duration_ns
from labkit.base.errors import InvalidParameter
from labkit.base.go.strconv import go_quote, parse_bool, parse_int, parse_uint

Validators = Mapping[str, Callable[[str], Any]]

_LINE = re.compile(r"(!)?\s*(?:-(\w), )?--([\w-]+)(?: ([\w-]+))?\s*\Z")
_OLD_NAME = re.compile(r"= --([\w-]+)( \(deprecated\))?\Z")
_DEFAULT = re.compile(r" \(default ([^()]*|\[\]|map\[\])\)\Z")


class FlagError(Exception):
    """An invalid flag, with pflag's error message."""


class FlagHelp(Exception):
    """A request for help; `deprecated` is true if it was spelt -h."""

    def __init__(self, *, deprecated: bool) -> None:
        super().__init__("help requested")
        self.deprecated = deprecated


class Flag(NamedTuple):
    """One flag: `kind` decides how its text is read and whether it may be given repeatedly."""

    long: str
    short: str
    kind: str
    help: str
    hidden: bool = False

    @property
    def is_switch(self) -> bool:
        return self.kind == "bool"

    @property
    def old_name_of(self) -> str:
        """The name of the flag for which this one is an alias, or ""."""
        match = _OLD_NAME.match(self.help)
        return match.group(1) if match else ""

    @property
    def repeats(self) -> bool:
        return self.kind in _REPEATED

    @property
    def default(self) -> Any:
        """The value when the flag is not given."""
        if self.repeats:
            return []
        match = _DEFAULT.search(self.help)
        text = match.group(1) if match else ""
        if self.kind == "bool":
            return text == "true"
        if self.kind in _NUMBERS:
            return int(text) if re.fullmatch(r"-?\d+", text) else 0
        if self.kind == "float":
            return float(text or 0)
        if self.kind in ("bytes", "duration", "decimal"):
            return 0
        return text[1:-1] if text.startswith('"') else ""

    @property
    def spelt(self) -> str:
        """The flag as error messages name it, such as `-p, --publish`."""
        return f"-{self.short}, --{self.long}" if self.short else f"--{self.long}"


_REPEATED = frozenset(
    {
        *("list", "map", "strings", "filter", "mount", "network", "ulimit", "gpu-request"),
        *("stringToString", "secret", "config", "port", "pref"),
    }
)
_NUMBERS = frozenset({"int", "uint", "uint16", "uint64", "int64"})


def read_table(text: str) -> list[Flag]:
    """Parse a flag table, in the format that the module's docstring describes."""
    rows: list[list[str]] = []
    for line in filter(str.strip, text.splitlines()):  # joined tables have blank lines between
        head, _, help_line = line.partition("|")
        if head.strip():
            rows.append([head, help_line.removeprefix(" ")])
        else:
            rows[-1][1] += "\n" + help_line.removeprefix(" ")
    flags = []
    for head, help_line in rows:
        match = _LINE.match(head)
        assert match is not None, f"bad line in a table of flags: {head!r}"
        hidden, short, long, kind = match.groups()
        flags.append(Flag(long, short or "", kind or "bool", help_line, bool(hidden)))
    return flags


@dataclass(slots=True)
class Flags:
    """Parsed flag values by long name. `changed` holds the flags given; `remarks` holds
    warnings.
    """

    values: dict[str, Any] = field(default_factory=dict)
    changed: set[str] = field(default_factory=set)
    remarks: list[str] = field(default_factory=list)

    def __getitem__(self, name: str) -> Any:
        return self.values[name]

    def given(self, name: str) -> bool:
        """Return whether the flag was given on the command line."""
        return name in self.changed

    def get(self, name: str, default: Any = None) -> Any:
        return self.values.get(name, default)


def _as_invalid(convert: Callable[[str], Any]) -> Callable[[str], Any]:
    def converted(text: str) -> Any:
        try:
            return convert(text)
        except InvalidParameter as error:
            raise ValueError(error.message) from None

    return converted


def _parse_filter(text: str) -> str:
    name, equals, value = text.partition("=")
    if not text:
        return ""
    if not equals:
        raise ValueError("bad format of filter (expected name=value)")
    return f"{name.strip().lower()}={value.strip()}"


def _parse_float(text: str) -> float:
    try:
        value = float(text)
    except ValueError:
        value = math.nan
    if not math.isfinite(value):
        raise ValueError("expected a number, such as 2.5")
    return value


_CONVERTERS: dict[str, Callable[[str], Any]] = {
    "bool": parse_bool,
    "int": parse_int,
    "int64": parse_int,
    "uint": parse_uint,
    "uint64": parse_uint,
    "uint16": lambda text: parse_uint(text, 16),
    "bytes": _as_invalid(parse_bytes),
    "duration": _as_invalid(parse_duration_ns),
    "decimal": _as_invalid(parse_cpus),
    "float": _parse_float,
    "filter": _parse_filter,
}


class _Parser:
    def __init__(self, flags: Sequence[Flag], validators: Validators) -> None:
        named = {flag.long: flag for flag in flags}
        self.by_long = {name: named.get(flag.old_name_of, flag) for name, flag in named.items()}
        self.deprecated = {flag.long for flag in flags if flag.help.endswith(" (deprecated)")}
        self.by_short = {flag.short: flag for flag in flags if flag.short}
        self.validators = validators
        self.result = Flags({flag.long: flag.default for flag in flags})
        self.help: FlagHelp | None = None

    def set(self, flag: Flag, text: str) -> None:
        convert = self.validators.get(flag.long) or _CONVERTERS.get(flag.kind)
        try:
            value = convert(text) if convert else text
        except ValueError as error:
            raise FlagError(
                f"invalid argument {go_quote(text)} for {go_quote(flag.spelt)} flag: {error}"
            ) from None
        if flag.kind == "strings":
            self.result.values[flag.long] = [*self.result.values[flag.long], *value.split(",")]
        elif flag.repeats:
            self.result.values[flag.long] = [*self.result.values[flag.long], value]
        else:
            self.result.values[flag.long] = value
        self.result.changed.add(flag.long)

    def long(self, word: str, rest: list[str]) -> None:
        name, equals, value = word[2:].partition("=")
        if not name or name.startswith("-"):
            raise FlagError(f"bad flag syntax: {word}")
        flag = self.by_long.get(name)
        if flag is None:
            if name == "help":
                self.help = self.help or FlagHelp(deprecated=False)
                return
            raise FlagError(f"unknown flag: --{name}")
        if equals:
            self.set(flag, value)
        elif flag.is_switch:
            self.set(flag, "true")
        elif rest:
            self.set(flag, rest.pop(0))
        else:
            raise FlagError(f"flag needs an argument: --{name}")
        if name in self.deprecated:
            self.result.remarks.append(
                f"Flag --{name} has been deprecated, use --{flag.long} instead\n"
            )
        if flag.long == "help" and self.result["help"]:
            raise FlagHelp(deprecated=False)

    def short(self, letters: str, rest: list[str]) -> None:
        """Parse a group of short flags, such as -it, -p8080:80 or -n=3."""
        bundle = letters
        while bundle:
            letter, bundle = bundle[0], bundle[1:]
            flag = self.by_short.get(letter)
            if flag is None:
                if letter == "h":
                    self.help = FlagHelp(deprecated=True)
                    continue
                raise FlagError(f"unknown shorthand flag: {_rune(letter)} in -{letter}{bundle}")
            if len(bundle) > 1 and bundle[0] == "=":
                self.set(flag, bundle[1:])
                return
            if flag.is_switch:
                self.set(flag, "true")
            elif bundle:
                self.set(flag, bundle)
                return
            elif rest:
                self.set(flag, rest.pop(0))
                return
            else:
                raise FlagError(f"flag needs an argument: {_rune(letter)} in -{letters}")


def _rune(letter: str) -> str:
    return "'" + ("\\'" if letter == "'" else letter) + "'"


def parse_flags(
    flags: Sequence[Flag],
    words: Sequence[str],
    *,
    interspersed: bool = True,
    validators: Validators | None = None,
) -> tuple[Flags, list[str]]:
    """Split `words` into flags and operands.

    Without `interspersed` everything after the first operand is an operand. `--` ends the flags.
    Raises FlagError with pflag's text, FlagHelp for --help.
    """
    parser = _Parser(flags, validators or {})
    rest = list(words)
    operands: list[str] = []
    while rest:
        arg = rest.pop(0)
        if len(arg) < 2 or arg[0] != "-":
            operands.append(arg)
            if not interspersed:
                operands += rest
                break
        elif arg == "--":
            operands += rest
            break
        elif arg.startswith("--"):
            parser.long(arg, rest)
        else:
            parser.short(arg[1:], rest)
    if parser.help is not None:
        raise parser.help  # raised last, so that an invalid flag is reported first
    return parser.result, operands


def flag_usages(flags: Sequence[Flag], columns: int, *, foreign: str = "") -> str:
    """Return the text below `Options:`, wrapped to fit `columns`.

    Flags whose help ends with `foreign` are for another operating system and are omitted.
    """
    heads = []
    for flag in sorted(flags, key=lambda flag: flag.long):
        if flag.hidden or (foreign and flag.help.endswith(foreign)):
            continue
        head = f"  -{flag.short}, --{flag.long}" if flag.short else f"      --{flag.long}"
        heads.append((head + ("" if flag.is_switch else f" {flag.kind}"), flag))
    width = max((len(head) for head, _ in heads), default=0) + 3
    return "".join(f"{head:<{width}}{_wrap(width, columns, flag.help)}\n" for head, flag in heads)


def _cut(text: str, width: int, slop: int) -> tuple[str, str]:
    """Break a line as pflag does: at the last space within `width`, unless the text nearly fits."""
    if width + slop > len(text):
        return text, ""
    window = text[:width]
    break_at = max(window.rfind(blank) for blank in " \t\n")
    if break_at <= 0:
        return text, ""
    newline = window.rfind("\n")
    if 0 < newline < break_at:
        break_at = newline
    return text[:break_at], text[break_at + 1 :]


def _wrap(indent: int, columns: int, text: str) -> str:
    width = columns - indent
    first = ""
    if width < 24:  # too narrow next to the flags: continue on the next line
        indent, width = 16, columns - 16
        first = "\n" + " " * indent
    if width < 24:
        return text.replace("\n", first)
    slop = 5
    width -= slop
    line, rest = _cut(text, width, slop)
    pad = "\n" + " " * indent
    wrapped = first + line.replace("\n", pad)
    while rest:
        line, rest = _cut(rest, width, slop)
        wrapped += pad + line.replace("\n", pad)
    return wrapped
