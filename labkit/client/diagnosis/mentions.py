"""The destinations that a command, its variables or its output name.

Text only ever says where a program connects. What is wrong there is read from the state.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import pairwise

from labkit.base.errors import InvalidParameter
from labkit.client.diagnosis.model import (
    DEFAULT_PORTS,
    HOST_NAME,
    Destination,
    is_address,
    is_local,
    parse_destination,
)

_TEXT_MAX = 6000
_URL = re.compile(r"\b[a-z][a-z0-9+]{1,20}://[^\s'\"`;|&),<>]+")
_PAIR = re.compile(
    r"(?<![\w./:-])([\w.-]{1,200}+)(?:['\")]{0,2},? port[ =]|:)(\d{2,5})(?![\w:]\d|\w|\.\d)"
)
_CLIENT = re.compile(
    r"(?:^|[\s/;|&('\"])(wget|curl|nc|ncat|telnet|ping|nslookup|redis-cli|psql|pg_isready|mysql)"
    r" (?=([^;|&>)\n]*))"
)
_BEFORE_PROGRAM = re.compile(
    r"|.*[;|&({!]|-[a-z]*c|--|\w+=.*|\d+[smh]?|CMD(-SHELL)?|.*(entrypoint|\.sh)"
    r"|do|then|else|if|elif|while|until|exec|env|time|sudo|watch|nohup|busybox|.*/busybox"
)
"""The words after which the next is a program. Any other takes arguments, as `which` does."""
_CLIENT_PORTS = {"redis-cli": 6379, "psql": 5432, "pg_isready": 5432, "mysql": 3306}
_TAKES_VALUE = {
    "curl": r"-[a-zA-Z]*[oXdHAUuwebcFTxKmrEC]|--(header|output|noproxy|data[\w-]*|request"
    r"|user[\w-]*|write-out|resolve|cacert|cert|key|cookie|proxy|max-time|connect-timeout|json|form)",
    "wget": r"-[a-zA-Z]*[OoUPTYeti]|--(header|output-\w+|post-\w+|user[\w-]*|password|timeout)",
    "ping": r"-[a-zA-Z]*[IiWw]",
    "nc": r"-[a-zA-Z]*[Xxsec]",
}
"""The options that are followed by a value, which is therefore no host, by program."""
_ABOUT_NETWORK = re.compile(
    r"(?i)connect|conn(refused|reset)|dial |resolv|lookup|getaddr|host not|name or"
)
_NAMED_HOST = re.compile(
    r"(?:(?:address|host name|upstream|resolve) ['\"‘]|lookup (?=\S+(?: on |:))|host: |ENOTFOUND "
    r"|EAI_AGAIN )([\w.-]++)(?!://)"
)
_OWN_ADDRESS = re.compile(r"(?i)listen|bind|public|external|advertise|origin|proxy|allowed")
_EPHEMERAL = 32768


def _parsed(text: str) -> Iterator[Destination]:
    with contextlib.suppress(InvalidParameter):
        to = parse_destination(text)
        is_host = re.search("[a-z]", to.host) or is_address(to.host)
        if is_host and to.host not in ("0.0.0.0", "::"):  # noqa: S104 - compared, not bound
            yield to


def _name_only(host: str) -> Iterator[Destination]:
    if HOST_NAME.fullmatch(host) and not is_local(host):
        yield from (to._replace(port=0) for to in _parsed(host))


def _pairs(text: str) -> Iterator[Destination]:
    for host, port in _PAIR.findall(text):
        yield from _parsed(f"{host}:{port}")


def in_command(command: str, names: Collection[str]) -> list[Destination]:
    """Return the URLs of a command, the operands of known clients, and `names` with a port."""
    command = command[:_TEXT_MAX]
    destinations = [to for url in _URL.findall(command) for to in _parsed(url)]
    for match in _CLIENT.finditer(command):
        program, rest = match.groups()
        if "://" not in rest and _is_program(command, match.start(1)):
            args = re.sub(r"(?i)(host:) +", r"\1", re.sub("['\"]", "", rest)).split()
            destinations += _client_operand(program, args)
    destinations += [to for to in _pairs(command) if to.host in names]
    header = re.search(r"(?i)[ '\"=]host: *([a-z0-9.-]+)", command)
    return [to._replace(host_header=header[1].lower()) if header else to for to in destinations]


def _is_program(command: str, position: int) -> bool:
    """Return whether the word at a position, which may end a path, is run as a program."""
    line = command[:position].rpartition("\n")[2]
    words = re.sub(r"[\w./-]*$", "", line).rstrip("'\" \t").split()
    return bool(_BEFORE_PROGRAM.fullmatch(words[-1].lstrip("'\"") if words else ""))


def _client_operand(program: str, args: Sequence[str]) -> Iterator[Destination]:
    options = dict(pairwise(args))
    if program in _CLIENT_PORTS:
        port = options.get("-P" if program == "mysql" else "-p", _CLIENT_PORTS[program])
        yield from _parsed(f"{options.get('-h', '')}:{port}")
        return
    letters = "".join(arg for arg in args if re.fullmatch(r"-[a-zA-Z]+\d*", arg))
    for previous, arg in pairwise(["", *args]):
        is_value = program in _TAKES_VALUE and re.fullmatch(_TAKES_VALUE[program], previous)
        if arg.startswith("-") or arg.isdecimal() or is_value:
            continue
        if program in ("wget", "curl"):
            yield from _parsed(f"http://{arg}")
        elif program in ("ping", "nslookup"):
            yield from _name_only(arg)
        elif "l" not in letters and arg in options:
            yield from _parsed(f"{arg}:{options[arg]}{'/udp' * ('u' in letters)}")
        return


def in_variables(variables: Mapping[str, str], names: Collection[str]) -> list[Destination]:
    """Return the destinations in variables such as API_URL, or DB_HOST with DB_PORT."""
    destinations: list[Destination] = []
    for key, value in variables.items():
        if _OWN_ADDRESS.search(key) or len(value) > _TEXT_MAX:
            continue
        urls = _URL.findall(value)
        destinations += [to for url in urls for to in _parsed(url)]
        is_host = re.search(r".(HOST|_ADDR|_ADDRESS|_ENDPOINT)$", key)
        destinations += [to for to in _pairs(value) if not urls and (is_host or to.host in names)]
        if is_host and HOST_NAME.fullmatch(value):
            port = variables.get(key.removesuffix("HOST") + "PORT", "")
            destinations += _parsed(f"{value}:{port}") if port.isdecimal() else _name_only(value)
    return destinations


def in_output(output: str, names: Collection[str]) -> list[Destination]:
    """Return the destinations in the last lines of a program's output, newest first."""
    destinations: list[Destination] = []
    for line in reversed(output[-_TEXT_MAX:].splitlines()[-20:]):
        is_about_network = bool(_ABOUT_NETWORK.search(line)) and not _OWN_ADDRESS.search(line)
        urls = [to for url in _URL.findall(line) for to in _parsed(url)]
        for to in (*urls, *_pairs(line)):
            is_usual = to.port in DEFAULT_PORTS.values() or 1024 <= to.port < _EPHEMERAL
            if (is_about_network and is_usual) or (to.host in names and to.port >= 80):
                destinations.append(to)
        for host in _NAMED_HOST.findall(line):
            destinations += _name_only(host)
    return destinations


def may_name_destination(text: str) -> bool:
    """Return whether a text is worth the reading of the state."""
    patterns = _URL, _PAIR, _CLIENT, _ABOUT_NETWORK, _NAMED_HOST
    return any(pattern.search(text[-_TEXT_MAX:]) for pattern in patterns)


def after_failure(
    command: str, variables: Mapping[str, str], output: str, names: Collection[str]
) -> list[Destination]:
    """Return where a failed program may have connected, the most likely first."""
    expanded = re.sub(r"\$\{?(\w+)\}?", lambda match: variables.get(match[1], match[0]), command)
    destinations = in_command(expanded, names) + in_output(output, names)
    if not destinations and _ABOUT_NETWORK.search(output[-300:]):
        destinations = in_variables(variables, names)
    unique: dict[tuple[str, int], Destination] = {}
    for to in destinations:
        unique.setdefault((to.host, to.port), to)
    return list(unique.values())


def variables_of(entries: Sequence[str] | None) -> dict[str, str]:
    """Return Docker's list of NAME=VALUE as a mapping."""
    return dict(entry.split("=", 1) for entry in entries or () if "=" in entry)
