"""What the four main views say of random scenes, beside sources that share no code with them.

These are /proc and /sys, the archives of `docker save`, the members' logs, and a pcap file.
"""

import io
import json
import random
import re
import socket
import struct
import tarfile
import time
from collections import Counter
from contextlib import closing
from pathlib import Path, PurePosixPath

import pytest

from labkit.client import Client, LabClient
from labkit.client.selection import Selection
from labkit.commands import docker_cli
from labkit.commands.surface import BufferSurface
from labkit.views import render_static
from labkit.views.layers.state import layers_state
from labkit.views.namespaces.comparison import comparison_lines
from labkit.views.namespaces.picture import scene
from labkit.views.namespaces.selection import locate
from labkit.views.namespaces.state import namespaces_state
from labkit.views.overlay.selection import choose_capture
from labkit.views.overlay.state import overlay_state
from labkit.views.raft.picture import fetch_piece
from labkit.views.raft.trace import RaftTrace
from tests.course.conftest import remove_everything
from tests.support.seed import SEED

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.clean_home]


@pytest.fixture
def api(private_lab):
    remove_everything(private_lab)
    with closing(LabClient(Selection.from_environment())) as client:
        yield client
    remove_everything(private_lab)


@pytest.fixture
def chance():
    print("seed", SEED)
    return random.Random(SEED)


def docker(line, *more, stdin=""):
    surface = BufferSurface(stdin=io.BytesIO(stdin.encode()))
    with closing(Client(Selection.from_environment(), None)) as client:
        code = docker_cli.main([*line.split(), *more], client=client, surface=surface, cwd=Path())
    assert code == 0, surface.stderr
    return surface.stdout.strip()


def eventually(read):
    deadline = time.monotonic() + 60
    while not (value := read()):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    return value


def test_namespaces_are_those_of_the_kernel(api, chance):
    docker("network create back")
    docker("run -d --name c0 --network host busybox sleep 1d")
    names, kinds = ["c0"], ("mnt", "pid", "ipc", "uts", "net")
    for number in range(1, 12):
        other = f"container:{chance.choice(names)}"
        option = chance.choice(
            ["", "--network back", "--uts host", f"--network {other}", f"--pid {other}"]
        )
        names.append(f"c{number}")
        docker(f"run -d --name c{number} {option} busybox sleep 1d")
    script = f"for kind in {' '.join(kinds)}; do readlink /proc/self/ns/$kind; done"
    inodes = {name: docker(f"exec {name} sh -c", script).split() for name in names}
    host_links = docker("exec c0 ip -o link")
    state = namespaces_state(locate(api, ""))
    drawn = scene(state)
    assert drawn["opening"] == "all"
    assert sum(placed.key.startswith("pid:") for placed in drawn["map"]) == 12
    for group in state["groups"]:
        name = group["name"]
        for tile, inode in zip(group["tiles"], inodes[name], strict=False):
            assert f"{tile['kind']}:[{tile['inode']}]" == inode
            assert {name, *tile["with"]} == {other for other in names if inode in inodes[other]}
        cables = [
            line for line in comparison_lines(state, group["processes"][0]) if "veth pair" in line
        ]
        if inodes[name][-1] == inodes["c0"][-1]:
            assert not cables
            continue
        peer = docker(f"exec {name} cat /sys/class/net/eth0/iflink")
        veth, bridge = re.search(rf"(?m)^{peer}: (\w+).* master (\S+)", host_links).groups()
        assert len(cables) == 1
        assert f" to {veth}, bridge {bridge} " in cables[0]


def replay_archives(path):
    """Return the files below /data that an image shows, and the hidden bytes of each layer."""
    files, hidden = {}, Counter()
    with tarfile.open(path) as image:
        layers = json.load(image.extractfile("manifest.json"))[0]["Layers"]
        for number, name in enumerate(layers[1:], 2):
            with tarfile.open(fileobj=image.extractfile(name)) as layer:
                members = [member for member in layer if member.isfile()]
            for member in members:
                covered = PurePosixPath(
                    "/", member.name.replace(".wh..wh..opq", "").replace(".wh.", "")
                )
                for file, (owner, size) in list(files.items()):
                    if owner < number and file.is_relative_to(covered):
                        hidden[str(owner)] += size
                        del files[file]
                if ".wh." not in member.name:
                    files[covered] = number, member.size
    return files, hidden


def test_layers_are_those_of_the_archives(api, chance, tmp_path):
    steps = ["FROM busybox"]
    for number in range(19):
        directory = chance.choice(["/data/a", "/data/a/deep", "/data/b"])
        file = f"{directory}/{chance.choice('xy')}.log"
        write = f"mkdir -p {directory}; head -c {chance.randrange(1, 90_000)} /dev/zero > {file}"
        step = chance.choice(
            [
                write,
                write,
                write,
                f"rm -f {file}",
                f"rm -rf {directory}",
                f"rm -rf {directory}; {write}",
            ]
        )
        steps.append(f"RUN {step}; mkdir -p /data; echo > /data/step{number}")
    docker("build -q -t scene -", stdin="\n".join(steps))
    docker("save scene -o", str(tmp_path / "image.tar"))
    files, hidden = replay_archives(tmp_path / "image.tar")
    query = {"of": "scene", "path": ["/", "/data", "/data/a"]}
    state = layers_state(api.json("GET", "/v1/views/layers", query=query))
    matches = layers_state(api.json("GET", "/v1/views/layers", query=query | {"filter": "*x.log"}))
    docker("rmi scene")
    assert +Counter(state["space"]["wasted_in"]) == hidden
    ranking = [row["bytes"] for row in state["space"]["waste"]]
    assert ranking == sorted(ranking, reverse=True)
    assert sum(ranking) == state["wasted"] == hidden.total() > 0
    for row in state["rows"]:
        if row["path"].startswith("/data") and not row["gone"]:
            below = [size for file, (_, size) in files.items() if file.is_relative_to(row["path"])]
            assert row["bytes"] == sum(below), row
    visible = {
        row["path"]: (row["layer"], row["bytes"]) for row in matches["rows"] if not row["gone"]
    }
    assert visible == {str(file): entry for file, entry in files.items() if file.name == "x.log"}


@pytest.mark.slow
def test_raft_is_that_of_the_members(api, chance):
    def leader(*others):
        rows = api.json("GET", "/v1/raft")
        return next(
            (row for row in rows if row["role"] == "leader" and row["name"] not in others), None
        )

    api.json("POST", "/v1/swarm", {"managers": 5, "clock": "fast"})
    secret = f"key{chance.randrange(1000)}"
    docker(f"secret create {secret} -", stdin="hunter2")
    docker(f"secret rm {secret}")
    values = [f"value {chance.random()}" for _ in range(3)]
    entries = [api.json("POST", "/v1/raft/propose", {"value": value}) for value in values]
    minority = {eventually(leader)["name"], f"manager-{chance.randint(1, 5)}"}
    api.json("POST", "/v1/chaos", {"action": "partition", "nodes": [",".join(minority)]})
    eventually(lambda: leader(*minority))
    api.json("POST", "/v1/swarm/clock", {"clock": "docker"})  # no further election
    winner = eventually(lambda: leader(*minority))
    trace = RaftTrace.of(fetch_piece(api, "", {}))
    _, text = render_static("raft", api)
    api.json("POST", "/v1/chaos", {"action": "heal"})
    election = trace.settled_election()
    outcome = f"In the end, {winner['name']} won term {winner['term']} with 3 of 5 votes."
    assert election.caption(0) == outcome
    assert election.caption(0) in text
    for flight in election.flights():
        crosses = (trace.name(flight.sender) in minority) != (
            trace.name(flight.receiver) in minority
        )
        assert election.is_blocked(flight, len(election.events) - 1) == crosses
    for value, entry in zip(values, entries, strict=True):
        assert value in trace.entries[f"{entry['index']}:{entry['term']}"]
    assert {f"create secret {secret}", f"delete secret {secret}"} <= set(trace.entries.values())


def requests_in(pcap):
    """Yield the addresses and ports of each frame with a GET, outermost first."""
    position = 24
    while position < len(pcap):
        (length,) = struct.unpack_from("<I", pcap, position + 8)
        frame, position = pcap[position + 16 : position + 16 + length], position + 16 + length
        if b"GET /" in frame:
            fields = []
            for start in (0, 50) if frame[23] == socket.IPPROTO_UDP else (0,):
                source, target, *ports = struct.unpack_from("!4s4sHH", frame, start + 26)
                fields += [socket.inet_ntoa(source), socket.inet_ntoa(target), *map(str, ports)]
            yield tuple(fields)


@pytest.mark.slow
def test_the_overlay_is_that_of_the_capture(api, chance):
    def request(word):
        path = f"/v1/captures/{choose_capture(api, word)[0]}"
        journey = overlay_state(api.json("GET", f"{path}/flows"))["journey"]
        assert "a reply followed" in journey["outcome"], word
        assert len({station["node"] for station in journey["stations"]} - {""}) == 2
        return journey, api.request("GET", f"{path}/pcap").body

    api.json("POST", "/v1/swarm", {"managers": 1, "workers": 2})
    docker("network create -d overlay back")
    port, replicas = chance.randrange(1024, 9000), chance.randint(1, 4)
    create, server = "service create -d --init --no-resolve-image", f"busybox httpd -f -p {port}"
    docker(f"{create} --name idle --network back --mode global busybox sleep 1d")
    docker(f"{create} --name api --network back --replicas {replicas} {server}")
    docker(f"{create} --name shop -p {port} --replicas {replicas} {server}")
    assert "echo request" in request("idle")[0]["summary"]
    published = docker("service inspect shop -f", "{{(index .Endpoint.Ports 0).PublishedPort}}")
    slot = chance.randint(1, replicas)
    for word in ("", "shop", published, f"shop.{slot}", "api", f"api.{slot}"):
        journey, pcap = request(word)
        drawn = []
        for step in journey["steps"]:
            layers = [layer for layer in step["layers"] if layer["name"] in ("IP", "UDP", "TCP")]
            if step["way"] == "there":
                drawn.append(tuple(line for layer in layers for line in layer["lines"]))
        assert list(dict.fromkeys(drawn)) == list(dict.fromkeys(requests_in(pcap))), word
        assert (drawn[0][3], drawn[-1][3]) == (str(port) if "api" in word else published, str(port))
        task = journey["stations"][-1]
        assert task["owner"].startswith(word if word[:1].isalpha() else "shop")
        assert f"{task['owner']}@{task['node']}" in docker(
            "service ps shop api --format {{.Name}}@{{.Node}}"
        )


def test_the_mesh_of_a_single_node_is_entered_on_its_loopback(api):
    docker("swarm init")
    docker("service create -d --init --no-resolve-image --name shop -p 80 busybox httpd -f")
    _, text = render_static("overlay", api)
    assert re.search(r"DNAT replaces the published 127.0.0.1:\d+ with \S+:80, .* shop.1", text)
    assert "no packet enters a tunnel" in text
