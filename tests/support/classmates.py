"""Processes of other users, for tests that root runs. The IDs need no accounts."""

import subprocess

STUDENT, CLASSMATE = 61001, 61002


def run_as(uid: int, *argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        argv, user=uid, group=uid, extra_groups=[], cwd="/", env={"PATH": "/usr/bin:/bin"},
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip


def fetch_as(uid: int, url: str, *options: str) -> str:
    """Return the body that a user gets from a server of this test, or "" if they get none."""
    return run_as(uid, "curl", "--silent", "--max-time", "30", *options, url).stdout
