"""`capture` as people use it, on a lab that answers from memory."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import InvalidParameter
from labkit.commands.lab.capture import run, table_of
from labkit.commands.surface import BufferSurface

SYN = {
    "n": 0, "at_ns": 1_000, "place": 1, "interface": "eth0", "where": "eth0 of web",
    "direction": "in", "length": 74, "own": True, "summary": "", "note": "", "payload_bytes": 0,
    "opening": "",
    "layers": [
        {"name": "Ethernet", "fields": {"src": "02:00:00:00:00:01", "dst": "02:00:00:00:00:02"}},
        {"name": "IPv4", "fields": {"src": "172.18.0.3", "dst": "172.18.0.2"}},
        {"name": "TCP", "fields": {"src_port": 4000, "dst_port": 80, "flags": ["SYN"]}},
    ],
}  # fmt: skip
ELSEWHERE = {
    **SYN, "n": 1, "at_ns": 2_500_000, "own": False, "interface": "veth1",
    "where": "veth1, the host's end of web's eth0",
}  # fmt: skip


class Lab:
    """A recording that has seen one packet at two interfaces and is over."""

    def __init__(self) -> None:
        self.asked: list[tuple[str, str, Any]] = []
        self.described = {
            "id": "c1",
            "kind": "container",
            "running": False,
            "dropped": 0,
            "packets": 2,
        }

    def json(self, method: str, path: str, body: Any = None, query: Any = None) -> Any:
        self.asked.append((method, path, body))
        if method == "GET":
            rows = [
                row
                for row in (SYN, ELSEWHERE)
                if row["n"] > query["after"] and (row["own"] or not query["own"])
            ]
            return {**self.described, "rows": rows}
        return self.described

    def request(self, method: str, path: str, query: Any = None) -> Any:
        self.asked.append((method, path, query))

        class Answer:
            body = b"pcap"

        return Answer()


def test_each_packet_is_one_row(tmp_path: Path) -> None:
    surface, lab = BufferSurface(), Lab()
    file = tmp_path / "web.pcap"
    args = ["web", "tcp", "port", "80", "--seconds", "5", "-w", str(file)]
    assert run(args, lab, surface) == 0  # type: ignore[arg-type]
    head, line = surface.stdout.splitlines()
    assert head.split() == ["NO.", "TIME", "SOURCE", "DESTINATION", "PROTOCOL", "LENGTH", "INFO"]
    assert line.split(None, 6) == [
        "1", "0.000000", "172.18.0.3", "172.18.0.2", "TCP", "74", "4000 → 80 [SYN]",
    ]  # fmt: skip
    assert lab.asked[0][2]["filter"] == "tcp port 80"
    assert lab.asked[0][2]["seconds"] == 5
    assert file.read_bytes() == b"pcap"


def test_writing_to_a_dash_reserves_stdout_for_the_pcap() -> None:
    surface = BufferSurface()
    assert run(["web", "-w", "-"], Lab(), surface) == 0  # type: ignore[arg-type]
    assert surface.stdout == "pcap"
    surface = BufferSurface()
    run(["web", "-w", "-", "--", "echo", "hello"], Lab(), surface)  # type: ignore[arg-type]
    assert (surface.stdout, surface.stderr) == ("pcap", "hello\n")


def test_all_hops_prints_a_row_for_each_interface() -> None:
    surface = BufferSurface()
    run(["web", "--all-hops"], Lab(), surface)  # type: ignore[arg-type]
    _, first, second = surface.stdout.splitlines()
    assert "eth0 of web" in first
    assert "veth1 (web)" in second
    assert "0.002499" in second


def test_rows_carry_every_decoded_field() -> None:
    table = table_of([SYN], has_places=False)
    assert table.records[0]["TCP"]["flags"] == ["SYN"]


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ([], "missing capture target"),
        (["web", "--"], "missing command after --"),
        (["web", "-w", "/no/such/folder/x.pcap"], "cannot write"),
        (["web", "--packets", "many"], 'invalid argument "many" for "-c, --packets"'),
    ],
)
def test_invalid_arguments_are_refused_before_capturing(args: list[str], message: str) -> None:
    lab = Lab()
    with pytest.raises(InvalidParameter, match=message):
        run(args, lab, BufferSurface())  # type: ignore[arg-type]
    assert lab.asked == []
