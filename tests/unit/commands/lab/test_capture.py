"""`capture` as people use it, on a lab that answers from memory."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import InvalidParameter
from labkit.commands.lab.capture import run, table_of
from labkit.commands.surface import BufferSurface
from tests.support.fake_lab import FakeLab, Request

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


CAPTURE = {"id": "c1", "kind": "container", "running": False, "dropped": 0, "packets": 2}


def packets(request: Request) -> dict[str, Any]:
    after, only_own = int(request.query["after"]), request.query["own"] == "1"
    rows = [row for row in (SYN, ELSEWHERE) if row["n"] > after and (row["own"] or not only_own)]
    return {**CAPTURE, "rows": rows}


@pytest.fixture
def lab() -> FakeLab:
    """A lab whose recording has seen one packet at two interfaces and is over."""
    routes = {"/v1/captures/c1": packets, "/v1/captures/c1/pcap": b"pcap"}
    return FakeLab({**routes, "POST /v1/captures(/c1/stop)?": CAPTURE})


def test_each_packet_is_one_row(lab: FakeLab, tmp_path: Path) -> None:
    surface = BufferSurface()
    file = tmp_path / "web.pcap"
    args = ["web", "tcp", "port", "80", "--seconds", "5", "-w", str(file)]
    assert run(args, lab.lab_client(), surface) == 0
    head, line = surface.stdout.splitlines()
    assert head.split() == ["NO.", "TIME", "SOURCE", "DESTINATION", "PROTOCOL", "LENGTH", "INFO"]
    assert line.split(None, 6) == [
        "1", "0.000000", "172.18.0.3", "172.18.0.2", "TCP", "74", "4000 → 80 [SYN]",
    ]  # fmt: skip
    assert lab.calls[0][2]["filter"] == "tcp port 80"
    assert lab.calls[0][2]["seconds"] == 5
    assert file.read_bytes() == b"pcap"


def test_writing_to_a_dash_reserves_stdout_for_the_pcap(lab: FakeLab) -> None:
    surface = BufferSurface()
    assert run(["web", "-w", "-"], lab.lab_client(), surface) == 0
    assert surface.stdout == "pcap"
    surface = BufferSurface()
    run(["web", "-w", "-", "--", "echo", "hello"], lab.lab_client(), surface)
    assert (surface.stdout, surface.stderr) == ("pcap", "hello\n")


def test_all_hops_prints_a_row_for_each_interface(lab: FakeLab) -> None:
    surface = BufferSurface()
    run(["web", "--all-hops"], lab.lab_client(), surface)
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
def test_invalid_arguments_are_refused_before_capturing(
    lab: FakeLab, args: list[str], message: str
) -> None:
    with pytest.raises(InvalidParameter, match=message):
        run(args, lab.lab_client(), BufferSurface())
    assert lab.calls == []
