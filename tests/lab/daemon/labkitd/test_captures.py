"""Recordings of packets over the lab API: start, look, follow, download, end."""

from __future__ import annotations

import http.client
import shutil
import socket
import subprocess
from pathlib import Path

import pytest

from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.commands.lab.capture import run as capture
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab


def _download(lab: Lab, path: str) -> bytes:
    connection = http.client.HTTPConnection("lab")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(str(lab.paths.lab_socket))
    connection.request("GET", path)
    data = connection.getresponse().read()
    connection.close()
    return data


def test_a_ping_is_recorded_followed_and_saved(lab: Lab) -> None:
    lab.ok("network", "create", "shop")
    lab.ok("run", "-d", "--name", "web", "--network", "shop", "busybox", "sleep", "1000")
    lab.ok("run", "-d", "--name", "db", "--network", "shop", "busybox", "sleep", "1000")
    body = {"target": "web", "filter": "icmp", "packets": 100, "seconds": 30}
    status, capture = lab.request("POST", "/v1/captures", body, lab=True)
    assert status == 201
    assert capture["running"]
    lab.ok("exec", "web", "ping", "-c", "1", "db")
    base = f"/v1/captures/{capture['id']}"
    assert lab.request("POST", f"{base}/stop", lab=True)[0] == 200
    _, details = lab.request("GET", base, lab=True)
    assert not details["running"]
    assert {row["summary"].rpartition("echo ")[2] for row in details["rows"]} == {
        "request seq 0", "reply seq 0",
    }  # fmt: skip
    _, later = lab.request("GET", f"{base}?after={len(details['rows']) - 1}", lab=True)
    assert later["rows"] == []
    _, followed = lab.request("GET", f"{base}/flows", lab=True)
    assert [flow["arrived"] for flow in followed["flows"]] == [True, True]
    assert all(len(flow["hops"]) == 4 for flow in followed["flows"])
    assert any("masquerade" in rule["text"] for rule in followed["rules"])
    assert _download(lab, f"{base}/pcap")[:4] == bytes.fromhex("4d3cb2a1")
    assert lab.request("DELETE", base, lab=True)[0] == 204
    assert lab.request("GET", base, lab=True)[0] == 404
    lab.ok("rm", "-f", "web", "db")
    lab.ok("network", "rm", "shop")


def test_an_impossible_capture_is_named(lab: Lab) -> None:
    status, answer = lab.request("POST", "/v1/captures", {"target": "nobody"}, lab=True)
    assert status == 404
    assert "no such container or network" in answer["message"]
    body = {"target": "bridge", "filter": "tcp prot 80"}
    status, answer = lab.request("POST", "/v1/captures", body, lab=True)
    assert status == 400
    assert "'prot'" in answer["message"]


def test_the_command_writes_what_wireshark_reads(lab: Lab, tmp_path: Path) -> None:
    tshark = shutil.which("tshark")
    if tshark is None:
        pytest.skip("tshark is not installed")
    lab.ok("network", "create", "shop")
    lab.ok("run", "-d", "--name", "web", "--network", "shop", "busybox", "httpd", "-f", "-p", "80")
    lab.ok("run", "-d", "--name", "client", "--network", "shop", "busybox", "sleep", "1000")
    file = tmp_path / "web.pcap"
    surface = BufferSurface()
    args = ["client", "tcp", "port", "80", "-w", str(file), "--"]
    client = LabClient(Selection(lab.paths))
    fetch = ["env", f"DOCKER_HOST=unix://{lab.paths.docker_socket}", "docker", "exec", "client",
             "wget", "-q", "-O", "-", "http://web/"]  # fmt: skip
    assert capture([*args, *fetch], client, surface) == 1  # there is no such page
    rows = surface.tables[0].rows
    read = subprocess.run(
        [tshark, "-r", str(file), "-T", "fields", "-e", "ip.src", "-e", "tcp.dstport"],
        capture_output=True, text=True, check=True,
    )  # fmt: skip
    observed = [line.split("\t") for line in read.stdout.splitlines()]
    assert [row[2] for row in rows] == [source for source, _ in observed]
    assert any("GET / HTTP/1.1" in row[-1] for row in rows)
    assert any("404 Not Found" in row[-1] for row in rows)
    lab.ok("rm", "-f", "web", "client")
    lab.ok("network", "rm", "shop")
