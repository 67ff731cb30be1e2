"""papermill with our engine: parameters, errors, outputs, limits, and papermill's own way in."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import warnings
from pathlib import Path
from typing import Any

import pytest

with warnings.catch_warnings():
    warnings.simplefilter("ignore")
    import papermill
    from papermill.exceptions import PapermillExecutionError

from labkit.grading.cell_runner import ExecutionJournal
from labkit.grading.papermill_engine import register


def notebook(path: Path, *sources: str, **metadata: Any) -> str:
    tags = [["parameters"]] + [[] for _ in sources]
    cells = [
        {
            "cell_type": "code",
            "id": f"c{number}",
            "metadata": {"tags": tag},
            "source": source,
            "outputs": [],
            "execution_count": None,
        }
        for number, (tag, source) in enumerate(zip(tags, ["seed = 0", *sources], strict=True))
    ]
    kernel = {"name": "python3", "language": "python", "display_name": "Python 3"}
    document = {"cells": cells, "metadata": {"kernelspec": kernel, **metadata}, "nbformat": 4}
    path.write_text(json.dumps({**document, "nbformat_minor": 5}))
    return str(path)


def run(tmp_path: Path, *sources: str, engine: str = "shell", **options: Any) -> Any:
    register()
    path = notebook(
        tmp_path / "in.ipynb", *sources, **({"labkit": {"engine": engine}} if engine else {})
    )
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        return papermill.execute_notebook(
            path,
            str(tmp_path / "out.ipynb"),
            parameters={"seed": 7},
            engine_name="labkit",
            progress_bar=False,
            **options,
        )


def last(result: Any) -> list[dict[str, Any]]:
    return [dict(output) for output in result.cells[-1].outputs]


def test_parameters_results_and_streams(tmp_path: Path) -> None:
    result = run(tmp_path, "import sys\nprint('out')\nprint('err', file=sys.stderr)\nseed * 6")
    assert [(output["output_type"], output.get("text")) for output in last(result)] == [
        ("stream", "out\n"),
        ("stream", "err\n"),
        ("execute_result", None),
    ]
    assert last(result)[2]["data"] == {"text/plain": "42"}
    assert json.loads((tmp_path / "out.ipynb").read_text())["metadata"]["papermill"]


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ("import asyncio\nawait asyncio.sleep(0)\nprint('awaited')", "awaited\n"),
        ("%%capture kept\nprint('hidden')", ""),
        ("%env LANG", "C"),
        ("import os; _ = os.system('echo from a child')", "from a child\n"),
        (
            "import threading\nt = threading.Thread(target=print, args=['x'])\nt.start(); t.join()",
            "x",
        ),
    ],
)
def test_supported_cell_contents(tmp_path: Path, source: str, text: str) -> None:
    actual_text = "".join(
        str(output.get("text", output.get("data"))) for output in last(run(tmp_path, source))
    )
    assert text in actual_text


def test_a_display_can_be_updated(tmp_path: Path) -> None:
    result = run(
        tmp_path,
        "from IPython.display import display\nh = display('one', display_id=True)\nh.update('two')",
    )
    assert last(result)[0]["data"] == {"text/plain": "'two'"}


def test_an_error_stops_the_notebook_and_is_saved(tmp_path: Path) -> None:
    with pytest.raises(PapermillExecutionError, match="division by zero"):
        run(tmp_path, "1 / 0", "print('never')")
    saved = json.loads((tmp_path / "out.ipynb").read_text())
    assert "never\n" not in json.dumps([cell.get("outputs") for cell in saved["cells"]])


def test_a_cell_that_takes_too_long_is_stopped(tmp_path: Path) -> None:
    journal = ExecutionJournal()
    with pytest.raises(PapermillExecutionError, match=r"longer than 0\.5 s"):
        run(tmp_path, "while True: pass", execution_timeout=0.5, journal=journal)
    assert journal.ending == "timeout"


def test_a_cell_that_ends_the_process_is_reported(tmp_path: Path) -> None:
    with pytest.raises(PapermillExecutionError, match="the process that runs the cells ended"):
        run(tmp_path, "import os; os._exit(1)")


def test_output_beyond_the_bound_is_dropped(tmp_path: Path) -> None:
    run(tmp_path, "for _ in range(1000): print('x' * 1000)", output_bytes=10_000)
    assert (tmp_path / "out.ipynb").stat().st_size < 30_000


def test_two_runs_do_not_share_variables(tmp_path: Path) -> None:
    run(tmp_path, "leak = 1")
    assert last(run(tmp_path, "'leak' in globals()"))[0]["data"] == {"text/plain": "False"}


def test_the_engine_can_be_imported_before_papermill_and_named_on_its_command_line(
    tmp_path: Path,
) -> None:
    path = notebook(tmp_path / "in.ipynb", "print(seed)")
    program = (
        "import sys\n"
        "from labkit.grading.papermill_engine import LabkitEngine, register\n"
        "assert 'papermill' not in sys.modules\n"
        "register()\n"
        "from papermill.__main__ import papermill\n"
        "papermill()"
    )
    args = [path, str(tmp_path / "out.ipynb"), "-p", "seed", "7", "--engine", "labkit"]
    result = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", program, *args, "--no-progress-bar"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    assert "7\\n" in (tmp_path / "out.ipynb").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "kernel", "status"),
    [
        ("import os; assert os.environ['CHOSEN']", "other", 0),
        ("import os; assert os.environ['CHOSEN']", "python3", 1),
        ("pass", "absent", 1),
        ("import sys; sys.exit(0)", "python3", 0),
        ("import os; os._exit(3)", "python3", 138),
    ],
)
def test_the_command_line_selects_a_kernel_and_exits_as_papermill_does(
    tmp_path: Path, source: str, kernel: str, status: int
) -> None:
    argv = [sys.executable, "-m", "ipykernel_launcher", "-f", "{connection_file}"]
    spec = {"argv": argv, "display_name": "Other", "language": "python", "env": {"CHOSEN": "1"}}
    (tmp_path / "kernels/other").mkdir(parents=True)
    (tmp_path / "kernels/other/kernel.json").write_text(json.dumps(spec))
    path = notebook(tmp_path / "in.ipynb", source, labkit={})
    command = [sys.executable, "-m", "papermill", path, tmp_path / "out.ipynb", "-k", kernel]
    environment = {**os.environ, "JUPYTER_PATH": str(tmp_path)}
    result = subprocess.run(
        [*command, "--engine", "labkit"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == status, result.stderr


@pytest.mark.parametrize("engine", ["shell", "kernel"])
def test_a_notebook_gets_a_lab_of_its_own_and_its_output_is_logged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, engine: str
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    source = "import os\nassert 'DOCKER_HOST' not in os.environ\nprint(os.environ['LABKIT_HOME'])"
    path = notebook(tmp_path / "in.ipynb", source, labkit={"engine": engine})
    register()
    with warnings.catch_warnings(), caplog.at_level("INFO", "papermill"):
        warnings.simplefilter("ignore")
        result = papermill.execute_notebook(
            path, None, engine_name="labkit", progress_bar=False, log_output=True
        )
    home = Path(last(result)[0]["text"].strip())
    assert home != tmp_path
    assert not home.parent.exists()
    assert str(home) in caplog.text


@pytest.mark.parametrize("cwd", [None, "/"])
def test_an_exercise_runs_in_a_real_kernel_and_by_default_in_its_directory(
    tmp_path: Path, cwd: str | None
) -> None:
    (tmp_path / "checks.py").touch()
    source = "import os\nprint(type(get_ipython()).__name__, os.getcwd())"
    result = run(tmp_path, source, engine="", cwd=cwd)
    assert last(result)[0]["text"] == f"ZMQInteractiveShell {cwd or tmp_path}\n"


def test_the_graders_shell_draws_inline_figures(tmp_path: Path) -> None:
    source = "%matplotlib inline\nimport matplotlib.pyplot as plt\nplt.plot([1, 2]);"
    assert "image/png" in last(run(tmp_path, source))[-1]["data"]
