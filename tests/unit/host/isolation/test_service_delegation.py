"""A lab inside a systemd service, as on a hub, on a directory that imitates the cgroup v2 tree."""

from unittest.mock import Mock

import pytest

from labkit.host.isolation.cgroups import delegation
from labkit.host.isolation.cgroups.driver import DAEMON_LEAF
from labkit.host.isolation.cgroups.layout import Layout

SERVICE = "system.slice/jupyter-ann.service"
MANAGER = "user.slice/user-1000.slice/user@1000.service"


@pytest.mark.parametrize(
    ("current", "writable", "is_used"),
    [
        (SERVICE, SERVICE, True),
        (f"{SERVICE}/{DAEMON_LEAF}", SERVICE, True),
        (SERVICE, MANAGER, False),
        (f"{SERVICE}/job", f"{SERVICE}/job", False),
        (f"{MANAGER}/terminal.service", f"{MANAGER}/terminal.service", False),
    ],
)
def test_only_a_delegated_system_service_is_used(tmp_path, monkeypatch, current, writable, is_used):
    cgroup, move = tmp_path / writable, Mock()
    cgroup.mkdir(parents=True)
    (cgroup / "cgroup.procs").touch()
    (cgroup / "cgroup.subtree_control").touch()
    layout = Layout({}, tmp_path, frozenset(), f"/{current}")
    monkeypatch.setattr(delegation, "find_layout", lambda: layout)
    monkeypatch.setattr(delegation, "move_processes", move)
    monkeypatch.setattr(delegation, "_call_user_manager", lambda *_: False)
    expected = cgroup if is_used else None
    assert delegation.enter_delegated_scope("lab") == expected
    assert delegation.delegate_process("grader", 1) == expected
    if is_used:
        move.assert_called_with(cgroup, cgroup / DAEMON_LEAF)
    else:
        move.assert_not_called()


@pytest.mark.parametrize(
    ("current", "advice"),
    [(SERVICE, "jupyter-ann.service has no login session"), (MANAGER, "log in"), ("", "log in")],
)
def test_a_service_is_not_told_to_log_in(tmp_path, current, advice):
    layout = Layout({}, tmp_path, frozenset(), f"/{current}")
    assert delegation.delegation_fix(layout).startswith(advice)
