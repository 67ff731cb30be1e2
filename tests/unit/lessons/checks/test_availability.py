"""Checks of availability count failures. A script stands in for wget and its backends."""

import os
import subprocess

import pytest

from labkit.checks import ExecResult, expect_available, expect_no_failures


@pytest.mark.parametrize(
    ("backend", "found"),
    [
        ("true", "0 of 30 requests failed"),
        ("[ $n != 30 ] || { echo 500 >&2; exit 1; }", "1 of 30 requests failed: 500"),
        ("[ $((n % 2)) = 1 ] || exec echo '*'", "15 of 30 requests failed: another page: *"),
        ("[ $n != 12 ] || kill $PPID", "1 of 12 requests failed: it timed out"),
        ("exit 1", "5 of 5 requests failed: no response"),
    ],
)
def test_every_request_counts(tmp_path, backend, found):
    wget = tmp_path / "wget"
    wget.write_text(f'#!/bin/sh\necho >> sent; n=$(wc -l < sent)\n{backend}\necho "it\'s tea"\n')
    wget.chmod(0o755)

    def shell(argv):
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        ran = subprocess.run(
            argv, cwd=tmp_path, env=env, capture_output=True, text=True, check=False
        )
        return ExecResult(ran.returncode, ran.stdout, ran.stderr)

    verdict = expect_available(shell, "--version", "it's tea")
    assert (verdict.passed, verdict.found) == (backend == "true", found)


def test_a_request_that_hangs_is_a_failure_and_the_last():
    verdict = expect_available(lambda _: ExecResult(143, "answered\n", ""), "web")
    assert verdict.found == "1 of 2 requests failed: it timed out"


def test_too_few_requests_prove_nothing():
    assert not expect_no_failures(29, 0)
    assert expect_no_failures(30, 0)
