"""The command line's grammar: runc's commands and flags as one table, and its parser.

argparse would cost a third of the program's running time.
"""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.errors import InvalidParameter

# A flag is its long name, its one-letter name, the name of its value ("" for a switch, a trailing
# "…" if it may be repeated) and a line of help.
Flag = tuple[str, str, str, str]

GLOBAL_FLAGS: tuple[Flag, ...] = (
    ("debug", "", "", "log the timing of each start step"),
    ("log", "", "FILE", "write errors to FILE as well"),
    ("log-format", "", "FORMAT", "text or json"),
    ("root", "", "DIR", "directory that stores container state"),
    ("criu", "", "PATH", "ignored: there is no checkpointing"),
    ("systemd-cgroup", "", "", "refused: cgroups are created directly in cgroupfs"),
    ("rootless", "", "VALUE", "ignored: detected from the user namespace"),
    ("help", "h", "", "show this help"),
    ("version", "v", "", "print the version"),
)

_BUNDLE: Flag = ("bundle", "b", "DIR", "bundle directory (default: the current one)")
_CONSOLE: Flag = ("console-socket", "", "PATH", "Unix socket that receives the terminal's master")
_PID_FILE: Flag = ("pid-file", "", "FILE", "write the process ID to FILE")
_KEEP: Flag = ("preserve-fds", "", "N", "pass N extra file descriptors, starting at 3")
_CREATE: tuple[Flag, ...] = (
    _BUNDLE,
    _CONSOLE,
    _PID_FILE,
    _KEEP,
    ("no-pivot", "", "", "refused: without pivot_root the old root stays within reach"),
    ("no-new-keyring", "", "", "keep the caller's session keyring"),
)
_FORMAT: Flag = ("format", "f", "FORMAT", "table or json")

COMMANDS: dict[str, tuple[str, str, tuple[Flag, ...]]] = {
    "create": ("ID", "create a container; its process waits for `start`", _CREATE),
    "start": ("ID", "let a created container's process run", ()),
    "run": (
        "ID",
        "create, start and wait for a container",
        (
            *_CREATE,
            ("detach", "d", "", "do not wait for the container to exit"),
            ("keep", "", "", "do not delete the container after it exits"),
            ("no-subreaper", "", "", "refused: the container's process would be lost"),
        ),
    ),
    "state": ("ID", "print a container's state as JSON", ()),
    "kill": (
        "ID [SIGNAL]",
        "send a signal (SIGTERM) to a container's process",
        (("all", "a", "", "signal all processes in the container"),),
    ),
    "delete": (
        "ID",
        "delete a stopped container and its resources",
        (("force", "f", "", "kill the container first; ignore a missing one"),),
    ),
    "exec": (
        "ID COMMAND [ARG…]",
        "run an additional process in a container",
        (
            _CONSOLE,
            _PID_FILE,
            _KEEP,
            ("cwd", "", "DIR", "working directory"),
            ("env", "e", "NAME=VALUE…", "set an environment variable"),
            ("tty", "t", "", "allocate a terminal"),
            ("user", "u", "UID[:GID]", "user and group to run as"),
            ("additional-gids", "g", "GID…", "add a supplementary group"),
            ("process", "p", "FILE", "the process as JSON (config.md, process)"),
            ("detach", "d", "", "do not wait for the process to exit"),
            ("process-label", "", "LABEL", "refused: SELinux is not supported"),
            ("apparmor", "", "PROFILE", "refused where the kernel has no AppArmor"),
            ("no-new-privs", "", "", "prevent gaining privileges through setuid files"),
            ("cap", "c", "CAP…", "add a capability"),
            ("cgroup", "", "PATH…", "refused: the process joins the container's cgroup"),
            ("ignore-paused", "", "", "allow exec in a paused container"),
        ),
    ),
    "ps": ("ID [PS OPTIONS]", "list a container's processes", (_FORMAT,)),
    "update": (
        "ID",
        "change a container's limits",
        (
            ("resources", "r", "FILE", "limits as JSON (config-linux.md, resources); - is stdin"),
            ("blkio-weight", "", "N", "block I/O weight, 10 to 1000"),
            ("cpu-period", "", "US", "CPU scheduler period in microseconds"),
            ("cpu-quota", "", "US", "CPU time per period in microseconds"),
            ("cpu-share", "", "N", "CPU shares (relative weight)"),
            ("cpuset-cpus", "", "LIST", "CPUs to use"),
            ("cpuset-mems", "", "LIST", "memory nodes to use"),
            ("memory", "", "BYTES", "memory limit"),
            ("memory-reservation", "", "BYTES", "soft memory limit"),
            ("memory-swap", "", "BYTES", "memory and swap together; -1 is no limit"),
            ("pids-limit", "", "N", "maximum number of processes"),
        ),
    ),
    "events": (
        "ID",
        "print a container's counters and out-of-memory kills as JSON lines",
        (
            ("interval", "", "DURATION", "time between readings (default: 5s)"),
            ("stats", "", "", "print the statistics once and exit"),
        ),
    ),
    "pause": ("ID", "freeze a container's processes", ()),
    "resume": ("ID", "resume a paused container's processes", ()),
    "list": (
        "",
        "list containers",
        (_FORMAT, ("quiet", "q", "", "print only container IDs")),
    ),
    "spec": (
        "",
        "write a config.json to start from",
        (_BUNDLE, ("rootless", "", "", "write a config for a rootless container")),
    ),
    "features": ("", "print the supported features as JSON", ()),
}


class ParsedArgs:
    """A parsed command line. `get` returns a flag's value, `has` whether it was given."""

    def __init__(self) -> None:
        self.command = ""
        self.arguments: list[str] = []
        self._values: dict[str, list[str]] = {}

    def add(self, name: str, value: str) -> None:
        self._values.setdefault(name, []).append(value)

    def has(self, name: str) -> bool:
        return self.get(name) not in ("", "false")

    def get(self, name: str, default: str = "") -> str:
        return self._values.get(name, [default])[-1]

    def all(self, name: str) -> list[str]:
        return self._values.get(name, [])


def _parse_flags(
    argv: Sequence[str], position: int, flags: Sequence[Flag], parsed: ParsedArgs, *, mixed: bool
) -> int:
    """Parse flags from `position` on and return the position where parsing stopped.

    `mixed` allows flags after the first argument, as runc does for all commands except `exec` and
    `ps`, whose remaining arguments belong to another program.
    """
    by_name = {f"--{name}": flag for flag in flags for name in (flag[0],)}
    by_name |= {f"-{flag[0]}": flag for flag in flags}
    by_name |= {f"-{flag[1]}": flag for flag in flags if flag[1]}
    while position < len(argv):
        arg = argv[position]
        if arg == "--":
            parsed.arguments += argv[position + 1 :]
            return len(argv)
        if not arg.startswith("-") or arg == "-":
            if not mixed:
                return position
            parsed.arguments.append(arg)
            position += 1
            continue
        name, equals, value = arg.partition("=")
        flag = by_name.get(name)
        if flag is None:
            raise InvalidParameter(f"flag provided but not defined: {name}")
        if not flag[2]:
            value = value if equals else "true"
        elif not equals:
            position += 1
            if position >= len(argv):
                raise InvalidParameter(f"flag needs an argument: {name}")
            value = argv[position]
        parsed.add(flag[0], value)
        position += 1
    return position


def parse(words: Sequence[str]) -> ParsedArgs:
    """Parse a command line. Raises InvalidParameter for an unknown command or flag."""
    parsed = ParsedArgs()
    position = _parse_flags(words, 0, GLOBAL_FLAGS, parsed, mixed=False)
    if position >= len(words):
        return parsed
    parsed.command = words[position]
    if parsed.command not in COMMANDS:
        if parsed.command == "help":
            return parsed
        raise InvalidParameter(f"unknown command: {parsed.command}")
    flags = (*COMMANDS[parsed.command][2], ("help", "h", "", "show this help"))
    mixed = parsed.command not in ("exec", "ps")
    position = _parse_flags(words, position + 1, flags, parsed, mixed=mixed)
    parsed.arguments += words[position:]
    _check_count(parsed)
    return parsed


def _check_count(parsed: ParsedArgs) -> None:
    if parsed.has("help"):
        return
    count, maximum = len(parsed.arguments), 0
    minimum = 1 if COMMANDS[parsed.command][0] else 0
    maximum = {"kill": 2, "exec": 1 << 20, "ps": 1 << 20}.get(parsed.command, minimum)
    if minimum <= count <= maximum:
        return
    expected = f"exactly {minimum}" if minimum == maximum else f"a minimum of {minimum}"
    if count > maximum > minimum:
        expected = f"a maximum of {maximum}"
    raise InvalidParameter(
        f'labkit-oci: "{parsed.command}" requires {expected} argument{"s" if maximum > 1 else ""}'
        if minimum
        else f'labkit-oci: "{parsed.command}" requires no arguments'
    )


def _flag_lines(flags: Sequence[Flag]) -> list[str]:
    lines = []
    for name, short, value, text in flags:
        names = f"--{name}" + (f", -{short}" if short else "") + (f" {value}" if value else "")
        lines.append(f"   {names:<34} {text}")
    return lines


def usage(command: str = "") -> str:
    """Return the text of --help."""
    if command in COMMANDS:
        arguments, text, flags = COMMANDS[command]
        head = [f"labkit-oci {command} - {text}", "", "usage:"]
        head.append(f"   labkit-oci {command} [flags] {arguments}".rstrip())
        return "\n".join([*head, "", "flags:", *_flag_lines(flags)] if flags else head)
    lines = ["labkit-oci - an OCI runtime on labkit's isolation core", "", "usage:"]
    lines += ["   labkit-oci [flags] COMMAND [flags] [arguments]", "", "commands:"]
    lines += [f"   {name:<10} {text}" for name, (_, text, _) in COMMANDS.items()]
    return "\n".join([*lines, "", "flags:", *_flag_lines(GLOBAL_FLAGS)])
