"""The reading of logs and packets. tests/course/commands/explain has the faults."""

import socket
import struct

import pytest

from labkit.client.diagnosis.findings import conceal, mask_secrets
from labkit.client.diagnosis.logs import last_error
from labkit.client.diagnosis.mentions import in_output
from labkit.client.diagnosis.mounts import path_errors
from labkit.client.diagnosis.traffic import attempts_in
from labkit.host.engine.reports.connections import sockets
from labkit.host.network.outbound import OutboundLog


@pytest.mark.parametrize(
    ("line", "path", "kind"),
    [
        ("/run.sh: line 3: can't create /data/x: Permission denied", "/data/x", "denied"),
        ("mkdir: cannot create directory ‘logs’: Permission denied", "/app/logs", "denied"),
        ("Error: EACCES: permission denied, mkdir '/app/.cache'", "/app/.cache", "denied"),
        ('open() "/www/a" failed (13: Permission denied), request: "GET /"', "/www/a", "denied"),
        ('"/www/a" is forbidden (13: Permission denied), client: ::1', "/www/a", "denied"),
        ("OSError: [Errno 30] Read-only file system: 'out.txt'", "/app/out.txt", "readonly"),
        ("python: can't open file '/a.py': [Errno 2] No such file", "/a.py", "missing"),
        ("Error: Cannot find module 'express'", "/app/node_modules/express", "module"),
        ("sh: 1: vite: not found", "/app/node_modules/.bin/vite", "module"),
    ],
)
def test_an_error_names_its_path(line, path, kind):
    assert path_errors(line, "/app")[0][:2] == (path, kind)


@pytest.mark.parametrize(
    "line",
    [
        "httpd: bind: Permission denied",
        "bind() to 0.0.0.0:80 failed (13: Permission denied)",
        "PermissionError: [Errno 13] Permission denied",
        "ERROR:  permission denied for table users",
        'ERROR:  permission denied for database "shop"',
    ],
)
def test_a_refusal_of_something_else_names_no_path(line):
    assert not path_errors(line, "/")


@pytest.mark.parametrize(
    "text", ["pg://me:abc9@db", "password=abc9", "x --requirepass abc9", "redis-cli -a abc9 ping"]
)
def test_a_quoted_password_is_masked_although_it_is_unknown(text):
    assert conceal(f"“{text}”", ()) == f"“{text}”".replace("abc9", "***")


def test_a_warning_that_mentions_a_failure_is_no_error():
    warning = "1:M # WARNING Memory overcommit must be enabled! A background save may fail"
    assert not last_error(warning)
    assert last_error(f"error: no level WARN\n{warning}") == "error: no level WARN"


@pytest.mark.parametrize(
    "line",
    [
        "/start.sh: line 4: API_KEY: unbound variable",
        "sh: TOKEN: parameter not set",
        "Access denied for user 'shop' (using password: YES)",
        "no basic auth credentials",
    ],
)
def test_a_complaint_about_a_secret_keeps_its_words(line):
    assert mask_secrets(line, ()) == line


def test_a_known_secret_is_masked_even_if_it_looks_like_a_complaint():
    assert mask_secrets("password: missing, a  b", ["missing", "a  b"]) == "password: *** ***"


@pytest.mark.parametrize(
    "line", ["nc: bad address 'tcp://10.0.0.1:6379'", 'could not translate host name "http://db"']
)
def test_a_urls_scheme_is_no_host(line):
    assert {to.host for to in in_output(line, ())}.isdisjoint({"tcp", "tc", "http", "htt"})


def handshake(address, own_port, *, is_reply=False, port=80):
    ends, ports = [bytes(4), socket.inet_aton(address)], [own_port, port]
    step, flags = (-1, 0x12) if is_reply else (1, 0x02)
    return struct.pack("!B8xB2x4s4sHH9xB", 0x45, 6, *ends[::step], *ports[::step], flags)


async def test_the_record_has_each_outcome_but_no_probe_and_no_malformed_packet():
    log = OutboundLog()
    log.probes.append((3, 80))
    log.add_exec("wget 10.0.0.2")
    for number in (1, 2, 3):
        log.add_packet(handshake(f"10.0.0.{number}", number), is_outgoing=True)
    log.add_packet(handshake("10.0.0.1", 1, is_reply=True), is_outgoing=False)
    for length in range(34):
        log.add_packet(handshake("10.0.0.4", 4)[:length], is_outgoing=True)
    attempts = attempts_in(await log.read(0), ())
    outcomes = {item.address: (item.has_succeeded, item.is_from_exec) for item in attempts}
    assert outcomes == {"10.0.0.1": (True, False), "10.0.0.2": (False, True)}


async def test_an_exec_may_name_its_destination_by_a_variable():
    log = OutboundLog()
    log.add_exec("sh -c 'wget ${API}/cart'", ["API=http://10.0.0.1", "DB=10.0.0.2"])
    for number in (1, 2):
        log.add_packet(handshake(f"10.0.0.{number}", number), is_outgoing=True)
    assert [item.is_from_exec for item in attempts_in(await log.read(0), ())] == [True, False]


@pytest.mark.parametrize(
    ("command", "port", "is_from_exec"),
    [
        ("pg_isready -h 127.0.0.1", 5432, True),
        ("mysqladmin ping -h127.0.0.1", 3306, True),
        ("/usr/bin/redis-cli ping", 6379, True),
        ("redis-cli -h cache ping", 6379, False),
        ("pg_isready", 6379, False),
        ("curl localhost", 6379, False),
    ],
)
async def test_a_health_check_at_a_default_port_is_not_the_programs(command, port, is_from_exec):
    log = OutboundLog()
    log.add_exec(command)
    log.add_packet(handshake("127.0.0.1", 1, port=port), is_outgoing=True)
    assert [row["is_from_exec"] for row in await log.read(0)] == [is_from_exec]


def test_a_view_does_not_take_a_probe_for_traffic():
    table = "header\n0: 0A00000A:1000 0A01010A:0050 06 0 0 0 0 0 0"
    assert sockets(table)["talks"] == [("10.1.1.10", 80)]
    assert not sockets(table, probes=[(0x1000, 80)])["talks"]
