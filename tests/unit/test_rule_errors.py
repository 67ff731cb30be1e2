"""A rule's error fails a test, whichever process has logged it."""

import os
import subprocess
import sys
from pathlib import Path

TESTS = '''
import os, subprocess, sys, tempfile

RULE = """
from labkit.commands.explain import RuleGuard
with RuleGuard():
    {}["absent"]
"""

def run_rule(home):
    subprocess.run([sys.executable, "-c", RULE], env={**os.environ, "LABKIT_HOME": f"{home}/home"})

def test_in_this_process():
    exec(RULE)

def test_in_a_lab_that_is_removed():
    with tempfile.TemporaryDirectory() as directory:
        run_rule(directory)

def test_without_an_error():
    pass

def test_in_a_lab_that_stays(tmp_path):
    run_rule(tmp_path / "a")
'''


def test_an_error_of_a_rule_fails_its_test(tmp_path):
    (tmp_path / "test_rules.py").write_text(TESTS)
    variables = {
        "PYTHONPATH": str(Path(__file__).parents[2]),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_PLUGINS": "tests.support.plugins.rule_errors",
        "PYTEST_ADDOPTS": "",
        "LABKIT_HOME": str(tmp_path / "a/b/home"),  # too deep for this run's own plugin to find
    }
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-rE", f"--basetemp={tmp_path / 'base'}"],
        cwd=tmp_path,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    errors = [line.split()[1] for line in result.stdout.splitlines() if line.startswith("ERROR ")]
    assert [name.partition("::")[2] for name in errors] == [
        "test_in_this_process",
        "test_in_a_lab_that_is_removed",
        "test_in_a_lab_that_stays",
    ], result.stdout
