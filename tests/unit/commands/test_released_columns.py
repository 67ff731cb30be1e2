"""The tables of labkit's own commands keep their columns. A new column goes at the end.

Published checks and students' pipelines read them by name and by position.
"""

import ast
from pathlib import Path

import pytest

import labkit
from labkit.commands.lab.capture import table_of
from labkit.commands.surface import BufferSurface
from labkit.commands.swarm import raft
from tests.support.fake_lab import FakeLab

PACKAGE = Path(labkit.__file__).parent
RELEASED = {
    "commands/lab/capture.py": ["NO.,TIME,SOURCE,DESTINATION,PROTOCOL,LENGTH,INFO"],
    "commands/lab/elections.py": ["TIMEOUT,ELECTIONS,MEDIAN,SLOWEST,SPLIT VOTES"],
    "commands/lab/measure.py": ["SECONDS,CPU %,THROTTLED %,MEMORY"],
    "commands/lab/trash.py": ["ID,ITEM,FROM,MOVED,SIZE"],
    "commands/load_report.py": [
        "SERVICE,ANSWERED,FAILED,P50,P99,WHY",
        "DISTURBANCE,RESULT,ANSWERED,FAILED,WHY",
    ],
    "commands/swarm/chaos.py": ["AT,BY,ACTION,NODES,AMOUNT,NOTE"],
    "commands/swarm/nodes.py": [
        "NAME,KIND,STATUS,ADDRESS,PLATFORM,DOCKER SOCKET",
        "NODE,SOURCE,TARGET,MODE",
    ],
    "commands/swarm/raft.py": ["NAME,ROLE,TERM,VOTE,LEADER,LOG,COMMIT,APPLIED,LAST TERM"],
    "commands/swarm/swarm.py": ["NAME,ROLE,STATUS,MANAGER STATUS,ADDRESS,KIND"],
    "practice/exam/cli.py": ["TASK,WEIGHT,DOMAIN,STATE", "DOMAIN,SOLVED,POINTS"],
    "practice/exam/supervised.py": ["TASK,POINTS,RECORDED STEPS,STATE"],
    "jupyter/magics/lab.py": ["JOB,STATE,EXIT CODE,COMMAND", "OK,WHAT,FOUND,MEANS,FIX"],
    "practice/drills/cli.py": ["TOPIC,FAULTS,TASKS", "KIND,TYPE,CHAPTER"],
    "practice/drills/session.py": [],  # it prints its callers' columns
    "views/source/command.py": ["TOPIC,STEP,WHAT HAPPENS"],
}
UPSTREAM = ("commands/docker/", "commands/compose/", "commands/kubectl/")


@pytest.mark.parametrize("module", [module for module in RELEASED if RELEASED[module]])
def test_a_table_begins_with_its_released_columns(module):
    headers = []
    for node in ast.walk(ast.parse((PACKAGE / module).read_text())):
        if isinstance(node, ast.Tuple):
            headers.append("".join(f"{getattr(item, 'value', '')}," for item in node.elts))
    for released in RELEASED[module]:
        assert any(header.startswith(f"{released},") for header in headers), released


def test_every_module_that_prints_a_table_is_listed():
    for path in PACKAGE.rglob("*.py"):
        module = path.relative_to(PACKAGE).as_posix()
        if b"Table.aligned(" in path.read_bytes() and not module.startswith(UPSTREAM):
            assert module in RELEASED


def test_a_tunnelled_packet_is_shown_with_its_outer_addresses():
    layers = [
        {"name": "IPv4", "fields": {"src": "192.168.99.2", "dst": "192.168.99.3"}},
        {"name": "UDP", "fields": {"src_port": 40000, "dst_port": 4789}},
        {"name": "VXLAN", "fields": {"vni": 42}},
        {"name": "IPv4", "fields": {"src": "10.9.0.11", "dst": "10.9.0.12"}},
        {"name": "TCP", "fields": {"src_port": 4000, "dst_port": 80, "flags": ["SYN"]}},
    ]
    row = {"at_ns": 0, "where": "underlay", "direction": "in", "length": 124, "layers": layers}
    table = table_of([row | {"payload_bytes": 0, "opening": "", "note": ""}], has_places=True)
    assert tuple(table.rows[0][2:7]) == ("underlay", "192.168.99.2", "192.168.99.3", "VXLAN", "124")


def test_raft_shows_the_log_before_the_commit_index():
    manager = {"id": 1, "name": "m", "role": "leader", "paused": False, "up": True, "term": 2}
    manager |= {"vote": 1, "leader": 1, "first": 1, "last": 9, "commit": 8, "applied": 7}
    lab, surface = FakeLab({"/v1/raft": [manager | {"last_term": 2}]}), BufferSurface()
    raft.run([], lab.lab_client(), surface, "raft")
    lines = [" ".join(line.split()[5:8]) for line in surface.stdout.splitlines()]
    assert lines == ["LOG COMMIT APPLIED", "1..9 8 7"]
