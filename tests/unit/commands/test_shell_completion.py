"""The Tab key in a shell: what `labkit completion` prints, and what its lines ask."""

import shutil
import subprocess

import pytest

from labkit.cli import COMMANDS, main
from labkit.cli.completion import next_words
from labkit.client.selection import Selection


def completions(line):
    return [completion.text for completion in next_words(line, Selection.from_environment())]


@pytest.fixture(autouse=True)
def _no_lab(monkeypatch, short_tmp):
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))


@pytest.mark.parametrize("name", sorted(COMMANDS.keys() - {"lab", "host"}))
def test_every_command_has_completions(name):
    # Those with words of their own propose these, the others their flags.
    assert completions(f"labkit {name} ") or "--help" in completions(f"labkit {name} --")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("labkit do", ["docker", "doctor", "down"]),
        ("labkit help gr", ["grade", "gradebook"]),
        ("labkit up --mode r", ["rootful", "rootless"]),
        ("labkit kube start --no", ["--nodes"]),
        ("labkit docker run --pull=", ["--pull=always", "--pull=missing", "--pull=never"]),
        ("labkit compose --ansi n", ["never"]),
        ("labkit kubectl certi", ["certificate"]),
        ("labkit view sched", ["scheduler"]),
        ("labkit nothing-such ", []),
        ("", [name for name in COMMANDS if name != "rehearse"]),
    ],
)
def test_completion_offers_the_next_arguments(line, expected):
    assert completions(line) == expected


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_the_completion_script_is_valid_in_its_shell(shell, capfdbinary):
    assert main(["completion", shell]) == 0
    script = capfdbinary.readouterr().out
    if shutil.which(shell) is None:
        pytest.skip(f"no {shell} here")
    subprocess.run([shell, "-n"], input=script, check=True, timeout=60)


def test_bash_completes_a_flag_value_after_the_equals_sign(capfdbinary, short_tmp):
    main(["completion", "bash"])
    script = capfdbinary.readouterr().out.decode()
    proposing = short_tmp / "labkit"
    proposing.write_text("#!/bin/sh\nprintf -- '--pull=always\\tvalue\\n--pull=never\\tvalue\\n'\n")
    proposing.chmod(0o755)
    line = "labkit docker run --pull="
    script += f"\nCOMP_LINE='{line}' COMP_POINT={len(line)} _labkit; echo ${{COMPREPLY[*]}}"
    result = subprocess.run(
        ["bash", "--norc", "-c", script],
        env={"PATH": f"{short_tmp}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert result.stdout == "always never\n"


def test_a_shell_that_is_not_known_is_refused(capfd):
    assert main(["completion", "tcsh"]) != 0
    assert "supported shells: bash, zsh, fish" in capfd.readouterr().err
