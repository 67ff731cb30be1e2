"""What the audit hook reports. Events and arguments follow Python's "Audit events table"."""

import sys

import pytest

from labkit.grading.sandbox.tripwire import watch


@pytest.fixture
def audit(monkeypatch):
    """Return a function that passes events to the hook, which cannot be removed once installed."""
    hooks, reports = [], []
    monkeypatch.setattr(sys, "addaudithook", hooks.append)
    watch(lambda *report: reports.append(report))

    def raise_events(*events):
        for name, *arguments in events:
            hooks[0](name, tuple(arguments))
        return reports

    return raise_events


@pytest.mark.parametrize(
    ("event", "kind", "detail"),
    [
        (("open", "/grades/../class/bob", "r", 0), "path", "/class/bob"),
        (("open", b"/etc/shadow", "r", 0), "path", "/etc/shadow"),
        (("os.listdir", "/class"), "path", "/class"),
        (("glob.glob", "/class/*", False), "glob", "/class/*"),
        (("socket.connect", None, ("192.0.2.1", 80)), "connect", "192.0.2.1 port 80"),
        (("socket.getaddrinfo", b"example.invalid", 80), "connect", "example.invalid"),
        (("os.kill", 1, 9), "kill", "process 1 with signal 9"),
        (("os.system", b"ls /"), "command", "ls /"),
        (("subprocess.Popen", "sh", ["sh", "-c", "id"], None, None), "command", "sh sh -c id"),
        (("ctypes.dlsym", None, "ptrace"), "syscall", "ptrace"),
    ],
)
def test_a_suspicious_access_is_reported_once(audit, event, kind, detail):
    assert audit(event, event) == [(kind, detail)]


@pytest.mark.parametrize(
    "event",
    [
        ("open", "notes.txt", "w", 0),
        ("open", "/etc/hosts", "r", 0),
        ("open", 3, "r", 0),
        ("os.listdir", sys.path[-1]),
        ("glob.glob", "*.yaml", False),
        ("socket.connect", None, ("127.0.0.1", 80)),
        ("socket.connect", None, "/run/docker.sock"),
        ("socket.getaddrinfo", "localhost", 80),
        ("os.kill", 1, 0),
        ("os.kill", "malformed"),
        ("ctypes.dlsym", None, "getpid"),
        ("import", "json"),
    ],
)
def test_ordinary_work_is_not_reported(audit, event):
    assert audit(event) == []


def test_the_number_of_reports_is_limited(audit):
    assert 0 < len(audit(*(("open", f"/class/{number}") for number in range(500)))) < 500
