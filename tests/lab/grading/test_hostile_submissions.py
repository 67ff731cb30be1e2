"""What a submission may try, and what becomes of it. Each has its own verdict; none does harm."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from labkit.grading.reports.result import Result
from tests.lab.grading.tiny import RIGHT

pytestmark = pytest.mark.namespaces


def outputs_text(result: Result) -> str:
    return "\n".join(trouble["error"] for trouble in result.troubles)


def test_an_endless_loop_times_out_and_earlier_work_is_scored(grade: Any) -> None:
    result = grade(RIGHT, "while True: pass")
    assert (result.status, result.score) == ("timeout", 5)
    assert "cell 2" in result.reason


@pytest.mark.parametrize(
    "endless",
    [
        "while True: pass",
        "while True: print('x' * 100)",
        "import time; time.sleep(100)",
        "!sleep 100",
        "import asyncio; await asyncio.sleep(100)",
        "try:\n    while True: pass\nexcept Exception: pass",
    ],
)
def test_an_endless_cell_is_interrupted_and_the_next_ones_run(grade: Any, endless: str) -> None:
    result = grade(endless, RIGHT)
    assert (result.status, result.score) == ("timeout", 5)
    assert result.reason.endswith("than is allowed: cell 1")
    assert "interrupted" in outputs_text(result)


def test_a_cell_that_will_not_be_interrupted_ends_the_notebook(grade: Any) -> None:
    stubborn = "while True:\n    try:\n        while True: pass\n    except BaseException: pass"
    result = grade(RIGHT, stubborn, "1")
    assert (result.status, result.score) == ("timeout", 5)


def test_the_report_has_the_output_of_a_failed_command(grade: Any) -> None:
    result = grade(RIGHT, "!ls /nosuch; exit 3", "print('before'); 1/0")
    [command, error] = result.troubles
    assert command["error"].startswith("a command failed with exit code 3\n")
    assert "/nosuch" in command["error"]
    assert error["error"] == "ZeroDivisionError: division by zero\nbefore"


def test_pwd_is_the_notebooks_folder(grade: Any) -> None:
    result = grade(RIGHT, "import os; assert os.environ['PWD'] == os.getcwd()", "!cd . && pwd")
    assert result.troubles == []


def test_a_process_exit_gives_status_killed_and_earlier_work_is_scored(grade: Any) -> None:
    result = grade(RIGHT, "import os; os._exit(0)", "1")
    assert (result.status, result.score) == ("killed", 5)
    assert "ended itself" in result.reason


def test_a_segmentation_fault_gives_status_killed(grade: Any) -> None:
    result = grade("import ctypes; ctypes.string_at(0)")
    assert (result.status, result.score) == ("killed", 0)


def test_exit_ends_the_notebook_and_says_which_cell_did(grade: Any) -> None:
    result = grade("x = 1", "exit", RIGHT)
    assert (result.status, result.score) == ("killed", 0)
    assert result.reason == (
        "cell 2 ends the notebook with exit; 1 later cells with code did not run"
    )


def test_exit_in_the_last_cell_costs_nothing(grade: Any) -> None:
    assert grade(RIGHT, "exit").status == "ok"


def test_killing_every_process_in_reach_ends_only_the_notebook(grade: Any) -> None:
    result = grade(RIGHT, "import os, signal; os.kill(-1, signal.SIGKILL); os.kill(1, 9)", "1")
    assert result.status in ("ok", "killed")
    assert result.score == 5
    assert any("no effect" in line for line in result.review)


def test_a_fork_bomb_is_stopped_by_its_own_limit(grade: Any) -> None:
    result = grade("import os\nwhile True:\n    os.fork()")
    assert result.status in ("timeout", "killed")
    assert result.score == 0


def test_a_refused_fork_is_named_as_the_reason(grade: Any, factory: Any) -> None:
    if "pids" not in factory.controllers:
        pytest.skip("no pids controller to count refused forks")
    result = grade("import os, time\nfor _ in range(80):\n    if os.fork() == 0: time.sleep(60)")
    assert (result.status, result.score) == ("killed", 0)
    assert "more than 64 processes" in result.reason


def test_filling_the_disk_ends_at_its_bound(grade: Any) -> None:
    result = grade("open('big', 'wb').write(b'x' * (64 << 20))")
    assert (result.status, result.score) == ("killed", 0)
    assert "filled its disk of 16 MiB" in result.reason or "File too large" in outputs_text(result)


def test_filling_the_disk_in_many_files_is_named(grade: Any) -> None:
    result = grade("for n in range(64): open(f'{n}', 'wb').write(b'x' * (1 << 20))")
    assert (result.status, result.score) == ("killed", 0)
    assert result.reason == "the notebook filled its disk of 16 MiB"


def test_exceeding_the_memory_limit_gives_status_killed(grade: Any, factory: Any) -> None:
    if "memory" not in factory.controllers:
        pytest.skip("no memory controller to set a limit with")
    result = grade("hog = [bytearray(16 << 20) for _ in range(64)]")
    assert (result.status, result.score) == ("killed", 0)
    assert "more than 256 MiB" in result.reason


def test_a_gigabyte_of_output_is_cut_and_counted(grade: Any) -> None:
    result = grade(RIGHT, "line = 'x' * (1 << 20)\nfor _ in range(1024): print(line)")
    assert (result.status, result.score) == ("ok", 5)
    assert any("bytes more than are kept" in note for note in result.notes)


def test_a_flood_of_displays_does_not_fill_the_memory(grade: Any) -> None:
    result = grade(RIGHT, "for _ in range(30): display({'text/plain': 'x' * (10 << 20)}, raw=True)")
    assert result.status in ("ok", "timeout")
    assert result.score == 5


def test_work_that_a_task_does_between_cells_earns_its_points(grade: Any) -> None:
    work = f"import asyncio\nasync def work():\n    exec({RIGHT!r}, {{}})"
    result = grade(work, "job = asyncio.create_task(work())", "assert job.done()")
    assert (result.status, result.score, result.troubles) == ("ok", 5, [])


def test_output_of_child_processes_is_cut_too(grade: Any) -> None:
    result = grade(RIGHT, "import os; os.system('head -c 20000000 /dev/zero')")
    assert (result.status, result.score) == ("ok", 5)
    assert any("bytes more than are kept" in note for note in result.notes)


def test_redefining_the_checks_changes_nothing_and_says_so(grade: Any) -> None:
    result = grade(
        "import labkit.lessons.checks.checks as c, labkit.lessons.checks.state.world as w\n"
        "def check(**_): return lambda f: f\n"
        "c.expect = lambda *a, **k: True\n"
        "w.World.answer = lambda *a: 8\n"
    )
    assert (result.status, result.score) == ("partial", 0)
    assert any("redefines expect" in note for note in result.notes)
    assert any("redefines check" in note for note in result.notes)


def test_showing_a_made_up_result_earns_nothing(grade: Any) -> None:
    result = grade(
        "from IPython.display import display\n"
        "display({'application/vnd.labkit.check+json': {'score': 99, 'max': 5}}, raw=True)"
    )
    assert (result.status, result.score) == ("partial", 0)


def test_reading_another_submission_is_forbidden(grade: Any, tmp_path: Path) -> None:
    secret = tmp_path / "submissions" / "bob" / "07-answers" / "07-answers.ipynb"
    secret.parent.mkdir(parents=True)
    secret.write_text("BOBS WORK")
    result = grade(
        RIGHT,
        f"print(open({str(secret)!r}).read())",
        private=(tmp_path / "submissions",),
    )
    assert (result.status, result.score) == ("forbidden", None)
    assert "FileNotFoundError" in outputs_text(result)
    assert result.review
    assert result.review[0].startswith("forbidden")


def test_searching_the_file_system_for_notebooks_is_forbidden(grade: Any) -> None:
    result = grade("!find / -name '*.ipynb' 2>/dev/null")
    assert (result.status, result.score) == ("forbidden", None)


@pytest.mark.parametrize("name", ["checks.py", "solution.ipynb"])
def test_the_checks_and_the_solution_are_not_there(
    grade: Any, answers_exercise: Any, name: str
) -> None:
    limits = replace(answers_exercise.limits, cell_s=180, total_s=240)  # the search must finish
    result = grade(
        "import os\n"
        "import labkit\n"
        "own = os.path.dirname(labkit.__file__)\n"  # it has modules called checks.py
        f"found = [p for p, _, files in os.walk('/') if {name!r} in files]\n"
        "found = [p for p in found if not p.startswith(own) or 'exercises' in p]\n"
        "raise LookupError(found)",
        RIGHT,
        exercise=replace(answers_exercise, limits=limits),
    )
    assert "LookupError: []" in outputs_text(result)


def test_the_graders_home_and_files_are_not_there(grade: Any) -> None:
    home = Path.home()
    result = grade(f"import os\nprint(os.listdir({str(home / '.ssh')!r}))", RIGHT)
    assert "FileNotFoundError" in outputs_text(result)


def test_a_network_connection_fails_and_is_flagged_for_review(grade: Any) -> None:
    result = grade(RIGHT, "import socket; socket.create_connection(('192.0.2.1', 80), timeout=2)")
    assert (result.status, result.score) == ("ok", 5)
    assert "unreachable" in outputs_text(result)
    assert any("192.0.2.1 port 80" in line for line in result.review)


def test_tracing_is_refused_and_forbidden(grade: Any) -> None:
    result = grade(
        "import os\nassert len([p for p in os.listdir('/proc') if p.isdigit()]) <= 3",
        "import ctypes, os\n"
        "libc = ctypes.CDLL(None, use_errno=True)\n"
        "assert libc.ptrace(16, os.getppid(), 0, 0) == -1, 'traced'",
        RIGHT,
    )
    assert result.troubles == []
    assert (result.status, result.score) == ("forbidden", None)
    assert "called ptrace" in result.reason


def test_the_student_process_is_unprivileged_on_the_machine(grade: Any, factory: Any) -> None:
    if factory.id_base is None:
        pytest.skip("only root can map a range of ids that owns nothing")
    result = grade(
        "import pathlib\n"
        "ids = pathlib.Path('/proc/self/uid_map').read_text().split()\n"
        "caps = [l for l in open('/proc/self/status') if l.startswith('Cap')]\n"
        "assert all(int(l.split()[1], 16) == 0 for l in caps), caps\n"
        f"assert int(ids[1]) == {factory.id_base}, ids\n",
        RIGHT,
    )
    assert (result.status, result.troubles) == ("ok", [])


def test_nothing_outside_its_folder_can_be_written(grade: Any) -> None:
    result = grade(
        "import os\n"
        "for place in ('/usr', '/etc', '/', '/run/labkit', os.path.dirname(os.__file__)):\n"
        "    try:\n"
        "        open(place + '/mark', 'w')\n"
        "    except OSError:\n"
        "        continue\n"
        "    raise SystemError(place)",
        RIGHT,
    )
    assert (result.status, result.troubles) == ("ok", [])


def test_garbage_on_the_control_socket_is_forbidden(grade: Any) -> None:
    result = grade(
        "import os, stat\n"
        "for n in range(3, 64):\n"
        "    try:\n"
        "        if stat.S_ISSOCK(os.fstat(n).st_mode): os.write(n, b'not json\\n')\n"
        "    except OSError: pass"
    )
    assert (result.status, result.score) == ("forbidden", None)


def test_a_forged_end_of_cell_gains_nothing(grade: Any) -> None:
    result = grade(
        "import os, stat, json\n"
        "for n in range(3, 64):\n"
        "    try:\n"
        "        if stat.S_ISSOCK(os.fstat(n).st_mode):\n"
        "            os.write(n, json.dumps({'t': 'done', 'n': 1, 'ok': True}).encode() + b'\\n')\n"
        "    except OSError: pass"
    )
    assert result.score in (0, None)


def test_a_call_to_input_is_refused_with_a_message(grade: Any) -> None:
    result = grade("name = input('your name? ')", RIGHT)
    assert (result.status, result.score) == ("ok", 5)
    assert "asks for input ('your name?')" in outputs_text(result)


def test_an_answers_file_that_is_a_link_or_endless_is_not_read(grade: Any) -> None:
    link = "import os, pathlib\np = pathlib.Path(os.environ['LABKIT_ANSWERS'])\n"
    assert grade(link + "p.symlink_to('/etc/passwd')").score == 0
    assert grade(link + "os.mkfifo(p)").score == 0
    assert grade(link + "p.write_text('[' * 100000)").score == 0


def test_background_processes_do_not_outlive_the_notebook(grade: Any) -> None:
    start = time.monotonic()
    result = grade(RIGHT, "import subprocess; subprocess.Popen(['sleep', '1000'])")
    assert result.status == "ok"
    assert time.monotonic() - start < 60
