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

from labkit.base.errors import Forbidden
from labkit.grading.papermill_engine import TRUST_VARIABLE, register

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _trusted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(TRUST_VARIABLE, "1")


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


def run(tmp_path: Path, *sources: str, **options: Any) -> Any:
    register()
    path = notebook(tmp_path / "in.ipynb", *sources)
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


@pytest.mark.parametrize("options", [{}, {"total_timeout": 60}, {"output_bytes": 1000}])
@pytest.mark.parametrize("trust", ["", "0"])
def test_an_unknown_notebook_does_not_run_unless_it_is_trusted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trust: str, options: dict[str, int]
) -> None:
    monkeypatch.setenv(TRUST_VARIABLE, trust)
    with pytest.raises(Forbidden) as raised:
        run(tmp_path, f"open({str(tmp_path / 'ran')!r}, 'w')", **options)
    assert f"{TRUST_VARIABLE}=1" in raised.value.hint
    assert not (tmp_path / "ran").exists()


def test_a_notebook_for_the_callers_lab_needs_no_further_trust(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(TRUST_VARIABLE)
    assert last(run(tmp_path, "seed", own_lab=False))[0]["data"] == {"text/plain": "7"}


def test_an_error_stops_the_notebook_and_is_saved(tmp_path: Path) -> None:
    with pytest.raises(PapermillExecutionError, match="division by zero"):
        run(tmp_path, "1 / 0", "print('never')")
    saved = json.loads((tmp_path / "out.ipynb").read_text())
    assert "never\n" not in json.dumps([cell.get("outputs") for cell in saved["cells"]])


def test_a_notebook_that_takes_too_long_is_stopped(tmp_path: Path) -> None:
    with pytest.raises(TimeoutError):
        run(
            tmp_path, "import time; time.sleep(600)", total_timeout=0.5, shutdown_kernel="immediate"
        )


def test_output_beyond_the_bound_is_dropped(tmp_path: Path) -> None:
    source = "display(1)\nfor _ in range(1000): print('x' * 1000)"
    outputs = last(run(tmp_path, source, output_bytes=10_000))
    assert outputs[0]["data"] == {"text/plain": "1"}
    assert "more bytes of output were not kept" in outputs[-1]["text"]
    assert (tmp_path / "out.ipynb").stat().st_size < 30_000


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


def test_a_notebook_gets_a_lab_of_its_own_and_its_output_is_logged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    source = (
        "from os import environ\n"
        "assert environ['DOCKER_HOST'] == f\"unix://{environ['LABKIT_RUN']}/docker.sock\"\n"
        "print(environ['LABKIT_HOME'])"
    )
    path = notebook(tmp_path / "in.ipynb", source)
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
    result = run(tmp_path, source, cwd=cwd)
    assert last(result)[0]["text"] == f"ZMQInteractiveShell {cwd or tmp_path}\n"
