"""The `capture` command, for terminal and notebook: shows packets live, one row each.

capture web                          what web sends and receives
capture shop tcp port 80             what crosses the network shop, with tcpdump's filters
capture web icmp -- docker exec …    for as long as that command runs
capture --overlay web -- docker …    on all nodes: the path of web's overlay traffic
"""

from __future__ import annotations

import contextlib
import shlex
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from labkit.base.errors import InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


_POLL_S = 0.25
_SECONDS, _SECONDS_UNATTENDED, _SECONDS_OF_A_COMMAND = 60.0, 10.0, 3600.0
_COLUMNS = ("NO.", "TIME", "SOURCE", "DESTINATION", "PROTOCOL", "LENGTH", "INFO")
_WIDTHS = (4, 9, 15, 15, 8, 6, 0)


TABLE = Command(
    "",
    "[OPTIONS] CONTAINER|NETWORK|host|underlay [FILTER] [-- COMMAND]",
    """Record real packets and show a row for each

The filter uses tcpdump's syntax: tcp port 80, host 172.17.0.2, icmp or arp, not port 53.
With -- COMMAND the recording lasts as long as that command.""",
    "",
    flags="""
-c, --packets int   | Stop after this many packets (default 2000)
-s, --seconds float | Stop after this many seconds: normally 60, or 10 if not interactive
-w, --write string  | Also save the packets to this pcap file; - writes only pcap to stdout
-a, --all-hops      | Show a row for every interface that a packet crosses
--overlay           | Follow a container's packets to the other nodes of its swarm
""",
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, *, prog: str = "labkit") -> int:
    """Run one command line. Raises LabkitError with a hint for what cannot be done."""
    words = list(words)
    separator = words.index("--") if "--" in words else len(words)
    line = parse_command_line(f"{prog} capture", TABLE, words[:separator], surface)
    if line is None:
        return 0
    flags, operands = line
    if not operands:
        raise InvalidParameter(
            "missing capture target: name a container, a network, or host",
            hint=f"{prog} capture --help",
        )
    command = words[separator + 1 :]
    if separator < len(words) and not command:
        raise InvalidParameter(
            "missing command after --", hint=f"{prog} capture web -- docker exec web ping -c 1 db"
        )
    _require_lab(operands[0], f"{prog} capture", lab.selection)
    seconds, pcap_path = flags["seconds"], flags["write"]
    if not flags.given("seconds"):
        seconds = _SECONDS if surface.interactive else _SECONDS_UNATTENDED
        seconds = _SECONDS_OF_A_COMMAND if command else seconds
    with contextlib.ExitStack() as stack:
        file = _open_output(pcap_path, stack)
        body = {
            "target": operands[0],
            "filter": " ".join(operands[1:]),
            "packets": flags["packets"],
            "seconds": seconds,
            "nodes": flags["overlay"],
        }
        capture = lab.json("POST", "/v1/captures", body)
        recording = _Recording(lab, capture, flags["all-hops"], flags["packets"])
        code = 0
        try:
            if command:
                code = run_during_capture(
                    command, surface, is_quiet=pcap_path == "-", selection=lab.selection
                )
                recording.stop()
                recording.fetch()
                if pcap_path != "-":
                    surface.table(recording.table())
            else:
                _follow(recording, surface, is_quiet=pcap_path == "-")
        finally:
            recording.stop()
        if pcap_path:
            query = {} if flags["all-hops"] else {"own": 1}
            data = lab.request("GET", f"{recording.path}/pcap", query=query).body
            (surface.out_bytes if file is None else file.write)(data)
    _print_hints(recording, surface, prog)
    return code


def _require_lab(target: str, operation: str, selection: Selection) -> None:
    """Raise NeedsLab if the pods or containers to capture are not the lab's."""
    from labkit.client.targets.selection import other_cluster, require_lab_engine

    if target != "pods":
        require_lab_engine(operation, selection=selection)
    elif cluster := other_cluster(selection):
        raise cluster.refusal(operation, "the lab's network")


def _open_output(name: str, stack: contextlib.ExitStack) -> BinaryIO | None:
    """Open the pcap file before the capture starts, so that a bad path fails immediately."""
    if name in ("", "-"):
        return None
    try:
        return stack.enter_context(Path(name).open("wb"))
    except OSError as error:
        raise InvalidParameter(f"cannot write {name}: {error.strerror}") from error


class _StderrSink:
    """A sink that sends both streams of a command to stderr, leaving stdout for the packets."""

    def __init__(self, surface: Surface) -> None:
        self.out_bytes = self.err_bytes = surface.err_bytes


def run_during_capture(
    command: Sequence[str],
    surface: Surface,
    *,
    is_quiet: bool = False,
    selection: Selection,
) -> int:
    """Run a command during a capture and forward its output.

    If the rows are being assigned to a variable, only stderr is forwarded.
    """
    from labkit.commands.lab.shell import run_shell
    from labkit.commands.surface import BufferSurface

    if is_quiet:
        return run_shell(shlex.join(command), _StderrSink(surface), selection=selection)
    if not surface.keep:
        return run_shell(shlex.join(command), surface, selection=selection)
    buffer = BufferSurface()
    code = run_shell(shlex.join(command), buffer, selection=selection)
    if buffer.stderr:
        surface.err(buffer.stderr)
    return code


class _Recording:
    """A packet capture in the daemon, and the rows fetched from it so far."""

    def __init__(
        self, lab: LabClient, described: JsonDict, all_hops: bool, packets_max: int
    ) -> None:
        self.lab, self.described, self.all_hops = lab, described, all_hops
        self.packets_max = packets_max
        self.path = f"/v1/captures/{described['id']}"
        self.rows: list[JsonDict] = []
        self._after = -1
        self._is_stopped = False

    def fetch(self) -> list[JsonDict]:
        """Fetch and return the new rows."""
        query = {"after": self._after, "own": int(not self.all_hops)}
        response = self.lab.json("GET", self.path, query=query)
        new_rows: list[JsonDict] = response.pop("rows")
        self.described = response
        self._after = response["packets"] - 1
        self.rows += new_rows
        return new_rows

    def stop(self) -> None:
        if not self._is_stopped:
            self._is_stopped = True
            self.described = self.lab.json("POST", f"{self.path}/stop")

    def table(self) -> Table:
        rows = sorted(self.rows, key=lambda row: row["at_ns"])
        # Drop the extra packets that were in flight when the limit was reached.
        return table_of(rows if self.all_hops else rows[: self.packets_max], self.has_places)

    @property
    def has_places(self) -> bool:
        """Return whether rows need a WHERE column, because packets were seen on several
        interfaces.
        """
        return self.all_hops or self.described["kind"] != "container"


def _follow(recording: _Recording, surface: Surface, *, is_quiet: bool) -> None:
    """Show rows as they come, until the recording ends or is interrupted."""
    watch: Callable[..., None] | None = surface.watch if surface.redraws else None
    if is_quiet:
        watch = _discard_table
    lines = _LinePrinter(surface, recording) if watch is None else None
    try:
        while True:
            new_rows = recording.fetch()
            is_over = not recording.described["running"]
            if lines is not None:
                lines.add(new_rows)
            elif watch is not None and (new_rows or is_over):
                watch(recording.table(), is_over=is_over)
            if is_over:
                return
            time.sleep(_POLL_S)
    except KeyboardInterrupt:
        recording.stop()
        new_rows = recording.fetch()
        if lines is not None:
            lines.add(new_rows)
        elif watch is not None:
            watch(recording.table(), is_over=True)


def _discard_table(_: Any, *, is_over: bool) -> None:
    """Show nothing; replaces `watch` when stdout carries the pcap data."""


class _LinePrinter:
    """A printer that appends rows as lines, for terminals and files."""

    def __init__(self, surface: Surface, recording: _Recording) -> None:
        self._surface, self._recording = surface, recording
        self._number = 0
        self._first_ns: int | None = None
        # Print the header now: scripts wait for it before they send packets.
        surface.out(self._line(_columns(recording.has_places)))

    def add(self, rows: Sequence[JsonDict]) -> None:
        if not rows:
            return
        text = ""
        if self._first_ns is None:
            self._first_ns = min(row["at_ns"] for row in rows)
        for row in sorted(rows, key=lambda row: row["at_ns"]):
            self._number += 1
            text += self._line(
                _cells(row, self._number, self._first_ns, self._recording.has_places)
            )
        self._surface.out(text)

    @staticmethod
    def _line(cells: Sequence[str]) -> str:
        widths = _WIDTHS if len(cells) == len(_WIDTHS) else (*_WIDTHS[:2], 20, *_WIDTHS[2:])
        padded = (
            for_terminal(cell).ljust(width) for cell, width in zip(cells, widths, strict=True)
        )
        return "  ".join(padded).rstrip() + "\n"


def _print_hints(recording: _Recording, surface: Surface, prog: str) -> None:
    """Print hints about the finished capture, unless the output is captured as a value."""
    if surface.keep:
        return
    capture = recording.described
    if capture["dropped"]:
        surface.hint(
            f"{capture['dropped']} packets were dropped because they came too fast; use a filter"
        )
    elif not recording.rows:
        surface.hint(
            "no packets were captured: send traffic during the capture, or widen the filter"
        )
    elif surface.interactive:
        view = "overlay" if capture["nodes"] else "packets"
        surface.hint(f"to see the path of each packet: `{prog} view {view}`")


# -- rows -----------------------------------------------------------------------------------------


def _columns(has_places: bool) -> tuple[str, ...]:
    return (*_COLUMNS[:2], "WHERE", *_COLUMNS[2:]) if has_places else _COLUMNS


def table_of(rows: Sequence[JsonDict], has_places: bool) -> Table:
    """Convert captured rows to a table whose records hold every decoded field."""
    first = rows[0]["at_ns"] if rows else 0
    cells = [_cells(row, number, first, has_places) for number, row in enumerate(rows, 1)]
    return Table.aligned(_columns(has_places), cells, [_record(row) for row in rows])


def _record(row: JsonDict) -> JsonDict:
    layers = {layer["name"]: layer["fields"] for layer in row["layers"]}
    metadata = {name: row[name] for name in ("at_ns", "where", "direction", "layers")}
    return {
        **metadata,
        **layers,
    }  # the innermost of each kind, and all of them in order under `layers`


def _cells(row: JsonDict, number: int, first_ns: int, has_places: bool) -> tuple[str, ...]:
    source, destination = _addresses(row["layers"])
    protocol, info = _info(row)
    cells = (
        str(number), f"{(row['at_ns'] - first_ns) / 1e9:.6f}", source, destination, protocol,
        str(row["length"]), info,
    )  # fmt: skip
    return (*cells[:2], _location(row), *cells[2:]) if has_places else cells


def _location(row: JsonDict) -> str:
    """Return where a packet was seen: `eth0 of web`, `bridge docker0`, or `veth1 (web)` for
    a veth.
    """
    description = str(row["where"])
    if ", the host's end of " in description:
        owner = description.partition(", the host's end of ")[2].partition("'s ")[0]
        return f"{row['interface']} ({owner})"
    return description.partition(" of network ")[0].partition(" (")[0]


def _addresses(layers: Sequence[JsonDict]) -> tuple[str, str]:
    """Return the source and destination of the outermost IP header, or else of the link layer."""
    for layer in layers:
        if layer["name"] in ("IPv4", "IPv6"):
            return layer["fields"]["src"], layer["fields"]["dst"]
    if not layers:
        return "", ""
    fields = layers[0]["fields"]
    target = fields.get("dst", "")
    return fields.get("src", ""), "everybody" if target == "ff:ff:ff:ff:ff:ff" else target


def _info(row: JsonDict) -> tuple[str, str]:
    """Return a packet's protocol and a summary of its content."""
    if not row["layers"]:
        return "", str(row["note"])
    names = [layer["name"] for layer in row["layers"]]
    if "VXLAN" in names:
        return "VXLAN", _tunnel_info(row, names.index("VXLAN"))
    last = row["layers"][-1]
    name, fields = last["name"], last["fields"]
    size = f" {row['payload_bytes']} bytes" if row["payload_bytes"] else ""
    opening = f": {row['opening']}" if row["opening"] else ""
    match name:
        case "TCP":
            flags = ", ".join(fields["flags"])
            return name, f"{fields['src_port']} → {fields['dst_port']} [{flags}]{size}{opening}"
        case "UDP":
            return name, f"{fields['src_port']} → {fields['dst_port']}{size}{opening}"
        case "ARP" if fields["operation"] == "request":
            return name, f"who has {fields['target_ip']}? tell {fields['sender_ip']}"
        case "ARP":
            return name, f"{fields['sender_ip']} is at {fields['sender_mac']}"
        case "DNS":
            questions = ", ".join(
                f"{question['type']} {question['name']}" for question in fields["questions"]
            )
            if not fields["response"]:
                return name, f"{questions}?"
            values = ", ".join(answer["value"] for answer in fields["answers"])
            return name, f"{questions}: {values or fields['rcode']}"
        case "ESP":
            return name, f"SPI {fields['spi']:08x}, {row['payload_bytes']} encrypted bytes"
        case "ICMP" | "ICMPv6":
            details = f" id={fields['id']} seq={fields['seq']}" if "seq" in fields else ""
            return name, f"{fields['meaning']}{details}"
    return str(fields.get("protocol", name)), str(row["note"])


def _tunnel_info(row: JsonDict, index: int) -> str:
    """Describe the tunnel whose VXLAN header is layer `index`, and then the frame inside."""
    udp, vxlan, *inner = row["layers"][index - 1 :]
    protocol, info = _info({**row, "layers": inner})
    source, destination = _addresses(inner)
    addresses = "" if protocol == "ARP" else f" {source} → {destination}"
    tunnel = f"UDP port {udp['fields']['dst_port']}, VNI {vxlan['fields']['vni']}"
    return f"{tunnel}; inside: {protocol}{addresses} {info}"


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit capture …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab("capture", lambda lab, surface: run(argv, lab, surface), selection)
