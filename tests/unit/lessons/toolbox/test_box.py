"""The notebook's side of a Box, against a lab API that answers from a table."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.base.errors import InvalidParameter, NotFound, SystemFailure
from labkit.lessons.toolbox.box import Box, BoxError, BoxSetupError, Output
from tests.support.fake_lab import FakeLab, Request

HOST = {"uts": 1, "pid": 2, "mnt": 3, "net": 4, "ipc": 5, "cgroup": 6, "user": 7}


class Lab(FakeLab):
    """A lab that keeps boxes and records their operations."""

    def __init__(self) -> None:
        super().__init__()
        self.boxes: dict[str, dict[str, Any]] = {}
        self.ops: list[tuple[str, dict[str, Any]]] = []
        self.replies: dict[str, dict[str, Any]] = {}
        gone = NotFound("no such box: b0")
        details = {"namespaces": {**HOST, "uts": 99}, "host_namespaces": HOST, "cgroup": {}}
        self.on("GET", "/v1/views/namespaces", {"processes": [{"pids": [100]}]})
        self.on("GET", "/v1/boxes", lambda _: list(self.boxes.values()))
        self.on("GET", "/v1/boxes/b0", lambda _: self.boxes["b0"] | details if self.boxes else gone)
        self.on("DELETE", "/v1/boxes/b0", lambda _: self.boxes.pop("b0", gone))
        self.on("POST", "/v1/boxes", self._create)
        self.on("POST", "/v1/boxes/b0/ops", self._operate)

    def _create(self, request: Request) -> dict[str, Any]:
        box = {"id": f"b{len(self.boxes)}", "pid": 42, **request.json}
        self.boxes[box["id"]] = box
        return box

    def _operate(self, request: Request) -> dict[str, Any]:
        self.ops.append((request.json["op"], request.json["args"]))
        default = {"ok": True, "result": {"stdout": "out\n", "stderr": "", "exit_code": 0}}
        return self.replies.get(request.json["op"], default)


@pytest.fixture
def lab() -> Lab:
    return Lab()


@pytest.fixture
def box(lab: Lab) -> Box:
    return Box("mine", client=lab.lab_client())


def test_a_cell_can_be_run_again_because_a_box_of_that_name_is_closed_first(
    lab: Lab, box: Box
) -> None:
    Box("mine", client=lab.lab_client())
    assert [box["name"] for box in lab.boxes.values()] == ["mine"]


def test_a_box_carries_the_label_of_its_chapter(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LABKIT_CHAPTER", "01")
    Box("labelled", client=lab.lab_client())
    assert next(iter(lab.boxes.values()))["labels"] == {"labkit.chapter": "01"}


def test_a_text_is_split_like_a_shell_line(lab: Lab, box: Box) -> None:
    assert box.run("echo 'two words'") == "out"
    assert lab.ops[-1][1]["argv"] == ["echo", "two words"]


def test_limits_are_read_as_docker_reads_them(lab: Lab, box: Box) -> None:
    box.cgroup(memory="64m", pids=20, cpus=0.5)
    expected = {"memory_bytes": 64 << 20, "pids": 20, "nano_cpus": 500_000_000}
    assert lab.ops[-1] == ("cgroup", {"limits": expected})
    with pytest.raises(InvalidParameter):
        box.cgroup(memory="lots")


def test_a_refusal_by_the_kernel_is_one_sentence_and_a_hint(lab: Lab, box: Box) -> None:
    lab.replies["unshare"] = {
        "ok": False,
        "error": "unshare(CLONE_NEWUTS): operation not permitted",
        "errno": 1,
        "hint": "a user namespace first",
        "result": {},
    }
    with pytest.raises(BoxError) as caught:
        box.unshare("uts")
    assert caught.value.errno == 1
    assert caught.value._render_traceback_() == [
        "the kernel refused: unshare(CLONE_NEWUTS): operation not permitted",
        "try next: a user namespace first",
    ]


def test_closing_twice_is_no_mistake(box: Box) -> None:
    box.close()
    box.close()
    assert repr(box) == "<Box 'mine': closed>"


def test_the_repr_of_a_box_lists_its_own_namespaces(box: Box) -> None:
    assert repr(box) == "<Box 'mine' pid 42: own uts>"
    page = box._repr_html_()
    assert "1 of 7 namespaces" in page
    assert page.count("<b>its own</b>") == 1


def test_other_peoples_processes_are_only_counted(lab: Lab, box: Box) -> None:
    lab.replies["run"] = {
        "ok": True,
        "result": {
            "stdout": "1 (systemd) S 0 1\n100 (labkit-anchor) S 1 1\n"
            "555 (secret (thing)) S 1 1\n556 (x) S 1 1\n",
            "stderr": "",
            "exit_code": 0,
        },
    }
    text = box.ps()
    assert "secret" not in text
    assert "labkit-anchor" in text
    assert "2 other processes of this machine" in text


def test_ps_with_the_hosts_proc_shows_the_box_under_its_host_pid(lab: Lab, box: Box) -> None:
    lab.on("GET", "/v1/views/namespaces", {"processes": [{"pids": [100]}, {"pids": [200, 1]}]})
    lab.replies["run"] = {
        "ok": True,
        "result": {
            "stdout": "1 (init) S 0 1\n100 (labkit-anchor) S 1 1\n200 (labkit-box) S 1 1\n",
            "stderr": "",
            "exit_code": 0,
        },
    }
    text = box.ps()
    assert "  200     1 labkit-box" in text
    assert "other processes" not in text


def test_output_is_a_text_with_an_exit_code() -> None:
    assert Output("box\n", "", 0) == "box"
    assert Output("box\n", "", 0).stdout == "box\n"
    assert repr(Output("a\n", "", 0)) == "a"
    assert repr(Output("", "", 0)) == "[no output]"
    assert repr(Output("a\n", "b\n", 3)) == "a\nb\n[exit code 3]"
    assert Output("a\n", "b\n", 3).stderr == "b\n"


def test_a_limit_that_does_not_hold_is_a_warning(
    lab: Lab, box: Box, capsys: pytest.CaptureFixture[str]
) -> None:
    lab.replies["cgroup"] = {"ok": True, "result": {"warnings": ["No memory limit here."]}}
    box.cgroup(memory="64m")
    assert capsys.readouterr().out == "WARNING: No memory limit here.\n"


TREE = "/var/lib/docker/boxes/b0/rootfs-0"
REFUSED = {"ok": False, "error": "no such file or directory", "errno": 2, "result": {}}


@pytest.mark.parametrize("op", ["unshare", "rootfs", "mount", "chroot", "pivot_root"])
def test_after_a_failed_setup_step_the_machines_files_are_not_touched(
    lab: Lab, box: Box, op: str
) -> None:
    lab.replies[op] = REFUSED
    with pytest.raises(BoxError):
        getattr(box, op)(*(("proc", "/proc") if op == "mount" else ("x",)))
    for action in (box.run, box.spawn, box.mkdir, lambda path: box.write_file(path, "")):
        with pytest.raises(BoxSetupError, match=f"its {op} failed"):
            action("/tmp/x")
    assert [name for name, _ in lab.ops] == [op]


def test_a_failed_setup_step_can_be_corrected(lab: Lab, box: Box) -> None:
    lab.replies = {"rootfs": {"ok": True, "result": {"path": TREE}}, "mount": REFUSED}
    box.rootfs()
    with pytest.raises(BoxError):
        box.mount("proc", f"{TREE}/proc", "proc")
    with pytest.raises(BoxSetupError):
        box.mkdir(f"{TREE}/../proc")
    box.mkdir(f"{TREE}/proc")
    del lab.replies["mount"]
    box.mount("proc", f"{TREE}/proc", "proc")
    assert box.run("ls") == "out"
    box.pivot_root(TREE)
    lab.replies["mount"] = REFUSED
    with pytest.raises(BoxError):
        box.mount("none", "/nowhere")
    assert box.run("ls") == "out"


def test_an_incomplete_process_list_is_an_error(lab: Lab, box: Box) -> None:
    result = {"stdout": "1 (init) S 0\n", "stderr": "labkit: killed", "exit_code": 137}
    lab.replies["run"] = {"ok": True, "result": result}
    with pytest.raises(SystemFailure, match="cannot list the processes"):
        box.ps()
