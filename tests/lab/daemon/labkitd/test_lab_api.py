"""labkit's own API: what views are drawn from, boxes, and commands on the lab host."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.conftest import Lab

PAGES = ("busybox", "httpd", "-f", "-h", "/etc")


@pytest.fixture
def box(lab: Lab) -> Iterator[str]:
    status, created = lab.request(
        "POST", "/v1/boxes", {"name": "hand", "labels": {"a": "b"}}, lab=True
    )
    assert status == 201, created
    yield created["id"]
    assert lab.request("DELETE", f"/v1/boxes/{created['id']}", lab=True)[0] in (204, 404)


def _op(lab: Lab, box: str, op: str, **args: Any) -> dict[str, Any]:
    status, answer = lab.request("POST", f"/v1/boxes/{box}/ops", {"op": op, "args": args}, lab=True)
    assert status == 200, answer
    return dict(answer)


def test_status_reports_the_daemon_and_enforced_limits(lab: Lab) -> None:
    _, status = lab.request("GET", "/v1/status", lab=True)
    assert lab.process is not None
    assert status["pid"] == lab.process.pid
    assert status["docker_socket"] == str(lab.paths.docker_socket)
    assert {limit["name"] for limit in status["limits"]} >= {"memory", "pids", "cpu"}
    assert status["images"]["source"] in ("stand-in", "registry")


def test_doctor_explains_each_finding(lab: Lab) -> None:
    _, lines = lab.request("GET", "/v1/doctor", lab=True)
    assert {"mode", "disk", "images"} <= {line["name"] for line in lines}
    for line in lines:
        assert line["ok"] or (line["meaning"] and line["fix"]), line


def test_the_namespaces_view_knows_every_process_of_the_lab(clean_lab: Lab, box: str) -> None:
    lab = clean_lab
    identifier = lab.ok("run", "-d", "--name", "seen", "busybox", "sleep", "1d").strip()
    _, view = lab.request("GET", "/v1/views/namespaces", lab=True)
    by_kind: dict[str, list[dict[str, Any]]] = {}
    for process in view["processes"]:
        by_kind.setdefault(process["owner"]["kind"], []).append(process)
    assert set(by_kind) >= {"labkit", "anchor", "shim", "container", "box", "host"}
    [sleeper] = by_kind["container"]
    assert sleeper["owner"]["id"] == identifier
    assert sleeper["owner"]["name"] == "seen"
    assert sleeper["pids"] == [sleeper["pid"], 1]
    host = view["host"]["namespaces"]
    for kind in ("mnt", "pid", "net", "uts", "ipc"):
        assert sleeper["namespaces"][kind] != host[kind]
    inside = {
        kind: dict(view["contents"][f"{kind}:{sleeper['namespaces'][kind]}"]["entries"])
        for kind in ("uts", "net", "mnt")
    }
    assert list(inside["uts"]) == [lab.ok("exec", "seen", "hostname").strip()]
    address = lab.ok("inspect", "-f", "{{.NetworkSettings.IPAddress}}", "seen").strip()
    assert inside["net"]["eth0"] == address
    assert "/etc/hosts" in inside["mnt"]
    assert "docker0" in dict(view["contents"][f"net:{host['net']}"]["entries"])
    assert by_kind["box"][0]["owner"]["id"] == box
    assert by_kind["box"][0]["namespaces"] == host
    assert view["others"] >= 1  # at least this test's process
    pids = {process["pid"] for process in view["processes"]}
    assert os.getpid() not in pids  # this test is nobody's business


def test_the_lifecycle_view_follows_the_table(clean_lab: Lab) -> None:
    clean_lab.ok("run", "--name", "story", "busybox", "true")
    _, view = clean_lab.request("GET", "/v1/views/lifecycle", lab=True)
    allowed = {(step["from"], step["to"], step["action"]) for step in view["transitions"]}
    [story] = [c for c in view["containers"] if c["name"].lstrip("/") == "story"]
    previous = None
    for entry in story["history"]:
        assert (previous, entry["state"], entry["action"]) in allowed
        previous = entry["state"]
    assert previous == "exited"


def test_a_timeline_outlives_its_container(clean_lab: Lab) -> None:
    identifier = clean_lab.ok("create", "busybox", "true").strip()
    clean_lab.ok("start", "-a", identifier)
    clean_lab.ok("rm", identifier)
    status, timeline = clean_lab.request("GET", f"/v1/containers/{identifier}/timeline", lab=True)
    assert status == 200
    calls = " ".join(step["call"] for step in timeline["steps"])
    for word in ("clone3", "pivot_root", "seccomp", "execve"):
        assert word in calls
    assert timeline["clock"] == "monotonic"


def test_a_container_can_be_built_by_hand(lab: Lab, box: str) -> None:
    tree = _op(lab, box, "rootfs", image="busybox")["result"]["path"]
    assert tree.startswith("/var/lib/docker/boxes/")
    assert _op(lab, box, "unshare", kinds=["uts", "mnt", "pid", "net"])["ok"]
    assert _op(lab, box, "sethostname", name="handmade")["ok"]
    assert _op(lab, box, "mount", source=tree, target=tree, flags=["bind"])["ok"]
    assert _op(lab, box, "mount", source="proc", target=f"{tree}/proc", fstype="proc")["ok"]
    assert _op(lab, box, "pivot_root", new_root=tree, put_old=f"{tree}/.old")["ok"]
    assert _op(lab, box, "lo_up")["ok"]
    assert _op(lab, box, "run", argv=["hostname"])["result"]["stdout"] == "handmade\n"
    listed = _op(lab, box, "run", argv=["ls", "/proc"])["result"]["stdout"].split()
    assert "1" in listed
    assert str(os.getpid()) not in listed
    _, observed = lab.request("GET", f"/v1/boxes/{box}", lab=True)
    assert (observed["hostname"], observed["root"], observed["pivoted"]) == ("handmade", "/", True)
    assert observed["interfaces"] == ["lo"]
    assert observed["lo_up"]
    assert observed["namespaces"]["uts"] != observed["host_namespaces"]["uts"]


def test_a_failed_box_syscall_returns_its_errno_and_a_hint(lab: Lab, box: str) -> None:
    refused = _op(lab, box, "mount", source="x", target="/nowhere", fstype="tmpfs")
    assert not refused["ok"]
    assert refused["errno"] == 2
    assert refused["hint"]
    lost = _op(lab, box, "run", argv=["no-such-command"])
    assert (lost["ok"], lost["result"]["exit_code"]) == (True, 127)
    assert "no-such-command" in lost["result"]["stderr"]


def test_a_box_reports_when_it_cuts_output_or_a_command_short(lab: Lab, box: str) -> None:
    result = _op(lab, box, "run", argv=["sh", "-c", "yes | head -c 1048576"])["result"]
    assert (len(result["stdout"]), result["stderr"]) == (1 << 20, "")
    assert "output truncated" in _op(lab, box, "run", argv=["yes"])["result"]["stderr"]
    late = _op(lab, box, "run", argv=["sleep", "60"], timeout_s=0.1)["result"]
    assert "killed after timeout_s=0.1" in late["stderr"]
    assert "larger than 1 MiB" in _op(lab, box, "read_file", path="/dev/zero")["error"]


def test_a_memory_limit_stops_a_hog_and_is_counted(lab: Lab, box: str) -> None:
    _, status = lab.request("GET", "/v1/status", lab=True)
    if not next(limit for limit in status["limits"] if limit["name"] == "memory")["holds"]:
        pytest.skip("memory limits do not hold on this machine")
    assert _op(lab, box, "cgroup", limits={"memory_bytes": 32 << 20, "pids": 20})["ok"]
    hog = _op(lab, box, "run", argv=["sh", "-c", "x=$(head -c 200000000 /dev/zero | tr '\\0' x)"])
    assert hog["result"]["exit_code"] != 0
    _, observed = lab.request("GET", f"/v1/boxes/{box}", lab=True)
    assert observed["cgroup"]["memory_limit_bytes"] == 32 << 20
    assert observed["cgroup"]["memory_failcnt"] + observed["cgroup"]["oom_kills"] > 0


def test_a_duplicate_box_name_is_409_and_a_deleted_box_is_404(lab: Lab, box: str) -> None:
    status, answer = lab.request("POST", "/v1/boxes", {"name": "hand"}, lab=True)
    assert status == 409
    assert answer["hint"]
    assert lab.request("DELETE", f"/v1/boxes/{box[:12]}", lab=True)[0] == 204
    status, answer = lab.request("POST", f"/v1/boxes/{box}/ops", {"op": "info"}, lab=True)
    assert status == 404
    assert "No such box" in answer["message"]


def test_boxes_do_not_outlive_their_daemon(lab: Lab) -> None:
    _, created = lab.request("POST", "/v1/boxes", {"name": "left"}, lab=True)
    _op(lab, created["id"], "rootfs", image="busybox")
    folder = lab.paths.host_data() / "boxes" / created["id"]
    assert folder.is_dir()
    lab.kill()
    lab.start()
    assert lab.request("GET", "/v1/boxes", lab=True) == (200, [])
    assert not folder.exists()
    deadline = time.monotonic() + 60
    while os.path.exists(f"/proc/{created['pid']}") and time.monotonic() < deadline:
        time.sleep(0.01)
    assert not os.path.exists(f"/proc/{created['pid']}")


def _host_exec(lab: Lab, body: dict[str, Any], given: bytes = b"") -> dict[int, bytes]:
    data = json.dumps(body).encode()
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(20)
        client.connect(str(lab.paths.lab_socket))
        client.sendall(
            b"POST /v1/host/exec HTTP/1.1\r\nHost: l\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
            b"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n" % len(data) + data
        )
        stream = client.makefile("rb")
        assert b" 101 " in stream.readline()
        while stream.readline() != b"\r\n":
            pass
        with contextlib.suppress(OSError):  # a command that has ended already hung up
            client.sendall(given)
            client.shutdown(socket.SHUT_WR)
        streams: dict[int, bytes] = {}
        while head := stream.read(8):
            kind, size = struct.unpack(">BxxxL", head)
            streams[kind] = streams.get(kind, b"") + stream.read(size)
        return streams


def test_host_exec_forwards_stdin_output_and_exit_code(lab: Lab) -> None:
    result = _host_exec(lab, {"argv": ["sh", "-c", "cat; ls /var/lib/docker; echo e >&2; exit 5"], "stdin": True}, b"in\n")  # fmt: skip  # noqa: E501
    assert result[1].startswith(b"in\n")
    assert b"overlay2" in result[1]
    assert result[2] == b"e\n"
    assert json.loads(result[3]) == {"exit_code": 5}
    assert json.loads(_host_exec(lab, {"argv": ["no-such-command"]})[3]) == {"exit_code": 127}


def test_a_command_on_the_lab_host_ends_with_its_client(lab: Lab) -> None:
    data = json.dumps({"argv": ["sh", "-c", "echo $$; exec sleep 1000"]}).encode()
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(lab.paths.lab_socket))
        client.sendall(
            b"POST /v1/host/exec HTTP/1.1\r\nHost: l\r\nUpgrade: tcp\r\nContent-Type: "
            b"application/json\r\nContent-Length: %d\r\n\r\n" % len(data) + data
        )
        text = b""
        while not text.endswith(b"\n") or b"\r\n\r\n" not in text or text.endswith(b"\r\n"):
            text += client.recv(1000)
        pid = int(text.rpartition(b"\r\n\r\n")[2][8:])
        assert os.path.exists(f"/proc/{pid}")
    deadline = time.monotonic() + 60
    while os.path.exists(f"/proc/{pid}") and time.monotonic() < deadline:
        time.sleep(0.01)
    assert not os.path.exists(f"/proc/{pid}")


def test_the_lab_socket_is_never_in_a_container(clean_lab: Lab) -> None:
    text = clean_lab.ok("run", "--rm", "busybox", "sh", "-c", "ls /run /var/run 2>&1 || true")
    assert "labkit.sock" not in text


def test_shutdown_refuses_an_invalid_body(lab: Lab) -> None:
    for body in ({"stop_containers": "yes"}, {"remove_data": True}):
        assert lab.request("POST", "/v1/shutdown", body, lab=True)[0] == 400
    assert lab.request("GET", "/_ping", lab=True)[0] == 200


def test_the_data_can_be_removed_with_the_lab(lab: Lab) -> None:
    """In a lab of its own, because it ends here."""
    from tests.lab.conftest import private_lab

    with private_lab() as other:
        other.ok("pull", "-q", "busybox")
        other.ok("run", "-d", "busybox", "sh", "-c", "mkdir -m 0 /shut; sleep 1d")
        status, answer = other.request(
            "POST", "/v1/shutdown", {"stop_containers": True, "remove_data": True}, lab=True
        )
        assert (status, answer) == (200, {"stopped": 1})
        assert other.process is not None
        assert other.process.wait(30) == 0
        assert not (other.paths.home / "hosts").exists()


def test_a_detached_daemon_reports_before_it_leaves(lab: Lab) -> None:
    result = subprocess.run(
        [sys.executable, "-m", "labkit.daemon", "--detach"],
        env=lab.env, capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    assert result.returncode == 0
    assert "already running" in result.stderr


def test_the_compose_view_reads_labels_counters_and_connections(clean_lab: Lab) -> None:
    lab = clean_lab
    label = "com.docker.compose."
    shop = ("--label", f"{label}project=shop")
    lab.ok("network", "create", *shop, "--label", f"{label}network=inner", "shop_inner")
    first_replica = ("--label", f"{label}container-number=1")
    run = ("run", "-d", "--network", "shop_inner", *shop, *first_replica)
    lab.ok(*run, "--label", f"{label}service=pages", "--name", "pages", *PAGES)
    needs = f"{label}depends_on=pages:service_healthy:false"
    call = "while true; do wget -qO /dev/null http://pages/; sleep 0.1; done"
    lab.ok(*run, "--label", f"{label}service=web", "--label", needs, "busybox", "sh", "-c", call)
    lab.ok("run", "-d", "busybox", "sleep", "1d")
    # As from an image that compose has built: the project's name alone makes no member of it.
    lab.ok("run", "-d", *shop, "--label", f"{label}service=stray", "busybox", "sleep", "1d")
    deadline = time.monotonic() + 60
    while True:
        _, view = lab.request("GET", "/v1/views/compose?project=shop", lab=True)
        by_service = {container["service"]: container for container in view["containers"]}
        assert set(by_service) == {"pages", "web"}
        if (
            by_service["pages"]["heard"]
            or by_service["web"]["talks"]
            or time.monotonic() > deadline
        ):
            break
        time.sleep(0.1)
    addresses = {name: service["networks"][0]["address"] for name, service in by_service.items()}
    calls = [
        (connection["address"], connection["port"]) for connection in by_service["web"]["talks"]
    ]
    listeners = [
        (listener["address"], listener["port"]) for listener in by_service["pages"]["heard"]
    ]
    assert (addresses["pages"], 80) in calls or (addresses["web"], 80) in listeners
    assert by_service["pages"]["networks"][0]["received"] > 0
    assert by_service["web"]["depends_on"] == [{"service": "pages", "condition": "service_healthy"}]
    assert [network["key"] for network in view["networks"]] == ["inner"]
    assert lab.request("GET", "/v1/views/compose?project=none", lab=True)[1]["containers"] == []
    lab.ok("rm", "-f", *lab.ok("ps", "-aq").split())
    lab.ok("network", "rm", "shop_inner")
