"""Right requests with one or two things wrong: every endpoint answers in words and changes nothing.

LABKIT_TEST_ROUNDS says how many (an hour is about 200,000), LABKIT_TEST_SEED repeats a run.
"""

from __future__ import annotations

import copy
import http.client
import json
import os
import random
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pytest

from tests.lab.conftest import Lab, _Connection
from tests.support.seed import SEED

ROUNDS = int(os.environ.get("LABKIT_TEST_ROUNDS", "500"))

CONTAINER: dict[str, Any] = {
    "Image": "busybox", "Cmd": ["true"], "Entrypoint": ["sh", "-c"], "Env": ["A=b"], "Tty": False,
    "User": "0:0", "WorkingDir": "/tmp", "Hostname": "h", "Domainname": "d", "OpenStdin": False,
    "Labels": {"a": "b"}, "ExposedPorts": {"80/tcp": {}}, "Volumes": {"/v": {}}, "StopTimeout": 1,
    "StopSignal": "SIGTERM", "NetworkDisabled": False, "MacAddress": "", "Shell": ["/bin/sh"],
    "Healthcheck": {"Test": ["CMD", "true"], "Interval": 10**9, "Timeout": 10**9, "Retries": 3,
                    "StartPeriod": 0, "StartInterval": 0},
    "HostConfig": {
        "Binds": ["v1:/b:ro"], "Memory": 1 << 26, "MemorySwap": 1 << 27, "NanoCpus": 10**9,
        "CpuShares": 512, "CpusetCpus": "0", "PidsLimit": 50, "ShmSize": 1 << 20, "Init": True,
        "CapAdd": ["NET_ADMIN"], "CapDrop": ["ALL"], "SecurityOpt": ["no-new-privileges"],
        "RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 1}, "AutoRemove": False,
        "NetworkMode": "bridge", "Tmpfs": {"/t": "size=1m"}, "ReadonlyRootfs": False,
        "Ulimits": [{"Name": "nofile", "Soft": 100, "Hard": 100}], "GroupAdd": ["5"],
        "PortBindings": {"80/tcp": [{"HostIp": "127.0.0.1", "HostPort": "0"}]},
        "LogConfig": {"Type": "json-file", "Config": {"max-size": "1m"}}, "Dns": ["1.1.1.1"],
        "DnsOptions": ["ndots:1"], "DnsSearch": ["x"], "ExtraHosts": ["a:1.2.3.4"], "Links": [],
        "Devices": [{"PathOnHost": "/dev/null", "PathInContainer": "/dev/x",
                     "CgroupPermissions": "r"}], "DeviceCgroupRules": ["c 1:3 r"],
        "Mounts": [{"Type": "volume", "Source": "v2", "Target": "/m", "ReadOnly": True,
                    "VolumeOptions": {"NoCopy": True, "Labels": {"a": "b"},
                                      "DriverConfig": {"Name": "local", "Options": {}}}}],
        "Sysctls": {"net.ipv4.ip_forward": "0"}, "OomScoreAdj": 10, "CgroupParent": "",
        "PidMode": "", "IpcMode": "private", "UTSMode": "", "CgroupnsMode": "private",
        "VolumesFrom": ["keep"], "ConsoleSize": [1, 1], "BlkioWeight": 0, "Runtime": "",
        "MaskedPaths": ["/proc/kcore"], "ReadonlyPaths": ["/proc/sys"], "StorageOpt": {},
    },
    "NetworkingConfig": {"EndpointsConfig": {"bridge": {"Aliases": None, "IPAMConfig": {}}}},
}  # fmt: skip
NETWORK: dict[str, Any] = {
    "Name": "made", "Driver": "bridge", "Internal": True, "Attachable": False, "EnableIPv6": False,
    "IPAM": {"Driver": "default", "Options": {},
             "Config": [{"Subnet": "10.99.0.0/24", "Gateway": "10.99.0.1",
                         "IPRange": "10.99.0.0/25", "AuxiliaryAddresses": {"x": "10.99.0.5"}}]},
    "Options": {"com.docker.network.driver.mtu": "1400"}, "Labels": {"a": "b"}, "Scope": "local",
}  # fmt: skip
ENDPOINT: dict[str, Any] = {
    "Container": "keep",
    "EndpointConfig": {"Aliases": ["x"], "IPAMConfig": {"IPv4Address": "10.98.0.9"}, "Links": [],
                       "MacAddress": "02:42:0a:00:00:09", "DriverOpts": {"a": "b"}},
}  # fmt: skip
EXEC = {"Cmd": ["true"], "Env": ["A=b"], "WorkingDir": "/", "User": "0", "Tty": False,
        "AttachStdout": True, "Privileged": False, "DetachKeys": "ctrl-p"}  # fmt: skip
VOLUME = {"Name": "made", "Driver": "local", "Labels": {"a": "b"},
          "DriverOpts": {"type": "tmpfs", "device": "tmpfs", "o": "size=1m"}}  # fmt: skip
UPDATE = {"Memory": 1 << 27, "CpuShares": 100, "RestartPolicy": {"Name": "no"}, "PidsLimit": 90}
REQUESTS: list[tuple[str, str, dict[str, str], Any]] = [
    ("POST", "/containers/create", {"name": "made"}, CONTAINER),
    ("POST", "/containers/create", {"platform": "linux/amd64"}, CONTAINER),
    ("POST", "/containers/spare/update", {}, UPDATE),
    ("POST", "/containers/keep/exec", {}, EXEC),
    ("POST", "/networks/create", {}, NETWORK),
    ("POST", "/networks/own/connect", {}, ENDPOINT),
    ("POST", "/networks/own/disconnect", {}, {"Container": "keep", "Force": True}),
    ("POST", "/volumes/create", {}, VOLUME),
    ("POST", "/commit", {"container": "keep", "repo": "r", "tag": "t", "changes": "CMD x"}, {}),
    ("GET", "/containers/json", {"all": "1", "limit": "3", "filters": '{"name":["a"]}'}, None),
    ("GET", "/containers/keep/json", {"size": "1"}, None),
    ("GET", "/containers/keep/top", {"ps_args": "aux"}, None),
    ("GET", "/containers/spare/logs", {"stdout": "1", "tail": "5", "since": "1", "until": "9",
                                       "timestamps": "1", "details": "1"}, None),
    ("GET", "/containers/keep/archive", {"path": "/etc/passwd"}, None),
    ("HEAD", "/containers/keep/archive", {"path": "/etc/passwd"}, None),
    ("GET", "/containers/keep/changes", {}, None),
    ("POST", "/containers/keep/resize", {"h": "3", "w": "5"}, None),
    ("GET", "/images/json", {"all": "1", "filters": '{"reference":["b*"]}', "digests": "1"}, None),
    ("GET", "/images/busybox/json", {"platform": '{"os":"linux"}', "manifests": "1"}, None),
    ("GET", "/images/busybox/history", {}, None),
    ("GET", "/images/search", {"term": "x", "limit": "5"}, None),
    ("GET", "/networks", {"filters": '{"driver":["bridge"]}'}, None),
    ("GET", "/networks/own", {"verbose": "1", "scope": "local"}, None),
    ("GET", "/volumes", {"filters": '{"dangling":["1"]}'}, None),
    ("GET", "/system/df", {"type": "volume"}, None),
    ("GET", "/events", {"since": "1", "until": "2", "filters": '{"type":["container"]}'}, None),
    ("POST", "/containers/prune", {"filters": '{"label":["nosuch"],"until":["1h"]}'}, None),
    ("POST", "/networks/prune", {"filters": '{"label":["nosuch"]}'}, None),
    ("POST", "/volumes/prune", {"filters": '{"label":["nosuch"]}'}, None),
    ("POST", "/images/prune", {"filters": '{"label":["nosuch"]}'}, None),
    ("GET", "/containers/keep/stats", {"stream": "0", "one-shot": "1"}, None),
    ("POST", "/containers/keep/attach", {"logs": "1", "stdout": "1", "detachKeys": "ctrl-a"}, None),
    ("POST", "/containers/spare/rename", {"name": "spare"}, None),
    ("POST", "/containers/spare/wait", {"condition": "not-running"}, None),
    ("POST", "/containers/spare/stop", {"t": "1", "signal": "TERM"}, None),
    ("POST", "/auth", {}, {"username": "a", "password": "b", "serveraddress": "127.0.0.1:9"}),
    ("GET", "/images/get", {"names": "nosuch"}, None),
    ("POST", "/build/prune", {"filters": '{"id":["nosuch"]}', "all": "1"}, None),
]  # fmt: skip
_STREAMS = (
    "/events", "/containers/keep/stats", "/containers/keep/attach", "/containers/spare/wait",
)  # fmt: skip
ODD: list[Any] = [
    None, True, False, 0, 1, -1, 1 << 31, 1 << 63, -(1 << 70), 1.5, 1e300, "", " ", "x", "0", "-1",
    "/", "..", "/..", "a/../b", "\0", "a\nb", "\u202e", "\ud800", "🐳" * 40, "x" * 70_000, "%s%n",
    "{{.ID}}", "$(id)", [], [[]], [None], ["", ""], {}, {"": ""}, {"a": None}, [{}], ["a"] * 3000,
]  # fmt: skip


def _leaves(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Ways to everything inside `value`."""
    paths = [path] if path else []
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()  # fmt: skip  # noqa: E501
    for key, item in items:
        paths += _leaves(item, (*path, key))
    return paths


def mutated(value: Any, rng: random.Random) -> Any:
    """A copy with one to three things odd, missing, doubled or renamed."""
    parent = copy.deepcopy(value)
    for _ in range(rng.choice((1, 1, 1, 2, 3))):
        ways = _leaves(parent)
        if not ways:
            return rng.choice(ODD)
        *way, last = rng.choice(ways)
        directory = parent
        for key in way:
            directory = directory[key]
        roll = rng.random()
        if roll < 0.75:
            directory[last] = copy.deepcopy(rng.choice(ODD))
        elif roll < 0.85:
            del directory[last]
        elif isinstance(directory, list):
            directory.append(copy.deepcopy(directory[last]))
        else:
            directory[str(rng.choice(ODD))[:50]] = directory.pop(last)
    return parent


def _line(rng: random.Random) -> tuple[str, str, bytes | None]:
    method, path, query, body = rng.choice(REQUESTS)
    if body is not None and rng.random() < 0.8:
        body = mutated(body, rng)
    if query and (body is None or rng.random() < 0.2):
        query = mutated(query, rng)
        if not isinstance(query, dict):
            query = {}
    if rng.random() < 0.05:
        path = path.replace("keep", quote(str(rng.choice(ODD))[:3000], safe="", errors="replace"))
    pairs = [f"{quote(str(k), errors='replace')}={quote(str(v)[:9000], errors='replace')}" for k, v in query.items()]  # fmt: skip  # noqa: E501
    data = None if body is None else json.dumps(body).encode()
    if data and rng.random() < 0.05:
        cut = rng.randrange(len(data))
        data = data[:cut] + rng.choice((b"", b"\xff\xfe", b"]", b'"', b"NaN")) + data[cut + 2 :]
    return method, path + ("?" + "&".join(pairs) if pairs else ""), data


def ask(lab: Lab, method: str, path: str, data: bytes | None) -> tuple[int, str]:
    connection = _Connection(lab.paths.docker_socket)
    goes_on = path.startswith(_STREAMS)
    connection.timeout = 1 if goes_on else 40
    try:
        headers = {} if data is None else {"Content-Type": "application/json"}
        connection.request(method, path, data, headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode(errors="replace")
    except TimeoutError:
        return (200 if goes_on else 0), "it goes on"  # without an end it may
    except (http.client.HTTPException, ConnectionError) as error:
        return 0, f"{error!r}"
    finally:
        connection.close()


def _try(
    lab: Lab, method: str, path: str, data: bytes | None, *, start: bool
) -> Iterator[tuple[str, str]]:
    """Send one request and take back what it made; (problem, how to see it again)."""
    status, text = ask(lab, method, path, data)
    description = f"{path[:500]} {(data or b'')[:3000]!r} → {status} {text[:300]}"
    if path == "/auth" and status == 500 and '"Get ' in text:
        return  # dockerd's status for a registry that cannot be reached
    is_served = 200 <= status < 300  # and may carry any words
    if ("internal error" in text and not is_served) or not (
        200 <= status < 500 or status in (501, 503)
    ):
        yield f"{status} {text}", description
    if status != 201:
        return
    kind = path.split("/")[1].partition("?")[0]
    parsed = json.loads(text)
    name = quote(parsed["Name"] if kind == "volumes" else parsed["Id"], safe="")
    if path.startswith("/containers/create") and start:
        status, text = ask(lab, "POST", f"/containers/{name}/start", None)
        if not status or "internal error" in text:
            yield f"start: {status} {text}", description
    if not path.endswith("/exec"):
        collection = "images" if kind == "commit" else kind
        options = {"containers": "?force=1&v=1", "images": "?force=1"}.get(collection, "")
        status, text = ask(lab, "DELETE", f"/{collection}/{name}{options}", None)
        if status not in (200, 204):
            yield f"remove: {status} {text}", description


@pytest.mark.timeout(max(420, ROUNDS))
def test_mutated_api_requests_cause_no_traceback_or_damage(clean_lab: Lab) -> None:
    print(f"LABKIT_TEST_SEED={SEED}")
    lab, rng = clean_lab, random.Random(SEED)
    lab.ok("run", "-d", "--name", "keep", "-v", "/data", "busybox", "sleep", "1d")
    lab.ok("create", "--name", "spare", "busybox", "true")
    lab.ok("network", "create", "--subnet", "10.98.0.0/24", "own")
    images = lab.ok("images", "-q")
    before = lab.ok("inspect", "-f", "{{.Id}} {{.State.Pid}} {{json .Config}}", "keep")
    problems: dict[str, str] = {}
    for number in range(ROUNDS):
        method, path, data = _line(rng)
        for problem, description in _try(lab, method, path, data, start=number % 3 == 0):
            kind = re.sub(r"\d+", "N", problem[:200])
            problems.setdefault(f"{method} {path.partition('?')[0][:60]} {kind}", description)
    assert not problems, "\n\n".join(
        f"{key}\n  {description}" for key, description in problems.items()
    )
    assert lab.ok("inspect", "-f", "{{.Id}} {{.State.Pid}} {{json .Config}}", "keep") == before
    assert lab.ok("images", "-q") == images
    # A prune whose filter was lost rightly takes what is not used.
    assert lab.ok("ps", "-q").count("\n") == 1
    assert lab.paths.daemon_log.read_text().partition("Traceback")[2][:3000] == ""
    lab.ok("rm", "-fv", *lab.ok("ps", "-aq").split())
    lab.docker("network", "rm", "own")
    lab.ok("volume", "prune", "-af")
