"""The launcher scripts that an open shell keeps across an update."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

import labkit
from labkit.base.lab.paths import LabPaths
from labkit.client.upgrade_scripts import retire_scripts
from labkit.commands.lab import shell
from labkit.commands.lab.client_scripts import write_scripts

SHIM = "from labkit.notebook.magics.shim import main; "
# As 0.10.0 wrote them.
STATEMENTS = {
    "docker": SHIM + "sys.exit(main())",
    "docker-compose": SHIM + "sys.exit(main(['compose', *sys.argv[1:]]))",
    "minikube": "from labkit import cli; from labkit.commands.lab.machine_tools import main; "
    "sys.exit(main('minikube', sys.argv[1:], cli.main))",
}


@pytest.fixture(autouse=True)
def selected(lab_paths, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))


@pytest.mark.parametrize("name", STATEMENTS)
@pytest.mark.parametrize("place", ["run", "home", "path"])
def test_an_old_script_says_to_open_a_new_terminal(lab_paths, tmp_path, monkeypatch, name, place):
    directory = {
        "run": lab_paths.run / "bin/0123abcd",
        "home": lab_paths.home / "labkit-clients-0123abcd",
        "path": tmp_path / "jupyter runtime/labkit-clients-0123abcd",
    }[place]
    if place == "path":
        monkeypatch.setenv("PATH", str(directory), prepend=":")
    directory.mkdir(parents=True)
    script, guard = directory / name, "#!/bin/sh\n[ -e '/no/exam' ] && "
    script.write_text(guard + 2 * shell.exec_python(STATEMENTS[name]))
    script.chmod(0o700)
    retire_scripts(lab_paths)
    retired = script.stat()
    retire_scripts(lab_paths)
    assert script.stat().st_ino == retired.st_ino
    result = subprocess.run([script, "--help"], capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.splitlines() == [
        f"labkit: cannot run {name}: this terminal was set up by an earlier labkit",
        "try next: open a new terminal",
    ]


def test_todays_scripts_are_left_alone(lab_paths):
    directories = (
        shell.wrappers_without((), LabPaths.from_environment()),
        write_scripts(lab_paths.home, hides_installed=True, paths=LabPaths.from_environment()),
    )
    texts = {path: path.read_text() for directory in directories for path in directory.iterdir()}
    retire_scripts(lab_paths)
    assert {path: path.read_text() for path in texts} == texts


def test_the_script_of_another_installation_is_left_alone(lab_paths):
    root = str(Path(labkit.__file__).resolve().parents[1])
    code = f"import sys; sys.path.append({root + '-other'!r}); {STATEMENTS['docker']}"
    text = f'#!/bin/sh\nexec {sys.executable} -P -c {shlex.quote(code)} "$@"\n'
    script = lab_paths.run / "bin/0123abcd/docker"
    script.parent.mkdir(parents=True)
    script.write_text(text)
    retire_scripts(lab_paths)
    assert script.read_text() == text


def test_new_scripts_import_only_the_command_line_module(tmp_path):
    directories = (
        shell.wrappers_without((), LabPaths.from_environment()),
        write_scripts(tmp_path, hides_installed=True, paths=LabPaths.from_environment()),
    )
    text = "".join(path.read_text() for directory in directories for path in directory.iterdir())
    imports = set(re.findall(r"from \S+ import \w+", text))
    assert imports == {"from labkit import cli", "from labkit.cli import main"}
