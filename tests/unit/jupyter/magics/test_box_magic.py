"""%box: which system call a line asks for, and what a failure does to the rest of the cell."""

from __future__ import annotations

from typing import Any

import pytest
from IPython.utils.capture import capture_output

from labkit.jupyter.magics.session import KernelSession
from tests.unit.lessons.toolbox.test_box import Lab


@pytest.fixture
def lab(shell: Any, monkeypatch: pytest.MonkeyPatch) -> Lab:
    lab = Lab()
    monkeypatch.setattr(KernelSession, "lab", lambda self, _: lab.lab_client())
    return lab


def run(shell: Any, cell: str) -> str:
    with capture_output() as captured:
        shell.run_cell(cell)
    return f"{captured.stdout}{captured.stderr}{[output.data for output in captured.outputs]}"


def test_lines_become_the_calls_of_the_notebooks_box(shell: Any, lab: Lab) -> None:
    lab.replies["rootfs"] = {"ok": True, "result": {"path": "/tree"}}
    run(
        shell,
        "%box new mine\n%box unshare uts pid\ntree = %box rootfs busybox\n"
        "%box mount -t proc -o nosuid,nodev proc {tree}/proc -o noexec\n"
        "%box cgroup --memory=64m --pids 9\n%box pivot_root {tree}",
    )
    assert shell.user_ns["box"].name == "mine"
    calls = dict(lab.ops)
    assert calls["unshare"] == {"kinds": ["uts", "pid"]}
    assert calls["mount"] == {
        "source": "proc",
        "target": "/tree/proc",
        "fstype": "proc",
        "flags": ["nosuid", "nodev", "noexec"],
        "data": "",
    }
    assert calls["cgroup"] == {"limits": {"memory_bytes": 64 << 20, "pids": 9}}
    assert calls["pivot_root"]["new_root"] == "/tree"


def test_a_failed_command_in_the_box_lets_the_cell_go_on(shell: Any, lab: Lab) -> None:
    lab.replies["run"] = {"ok": True, "result": {"stdout": "", "stderr": "no\n", "exit_code": 3}}
    assert "exit code 3" in run(shell, "%box new mine\n%box run ls -x '/a b'\n%box chdir /")
    assert [op for op, _ in lab.ops] == ["run", "chdir"]
    assert lab.ops[0][1]["argv"] == ["ls", "-x", "/a b"]


def test_a_refused_system_call_ends_the_cell(shell: Any, lab: Lab) -> None:
    lab.replies["unshare"] = {"ok": False, "error": "not permitted", "errno": 1}
    assert "not permitted" in run(shell, "%box new mine\n%box unshare uts\n%box sethostname x")
    assert [op for op, _ in lab.ops] == ["unshare"]


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("ls", "%box run ls"),
        ("chroot", "%box chroot DIRECTORY"),
        ("mount --bind a b", "SOURCE TARGET"),
        ("cgroup --pids many", "--pids NUMBER"),
        ("map_ids root root", "UID GID"),
        ("run ls | wc", "sh -c"),
    ],
)
def test_a_wrong_line_calls_nothing_and_shows_the_right_form(
    shell: Any, lab: Lab, line: str, advice: str
) -> None:
    assert advice in run(shell, f"%box new mine\n%box {line}")
    assert lab.ops == []


@pytest.mark.usefixtures("lab")
def test_a_line_before_the_first_box_says_how_to_get_one(shell: Any) -> None:
    assert "%box new NAME" in run(shell, "%box ps")
