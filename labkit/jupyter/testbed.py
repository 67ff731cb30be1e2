"""`labkit.testbed`, with which a learner tries the container runtime that they are building."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import ExitStack

from labkit.base.errors import LabkitError
from labkit.client import ensure_daemon
from labkit.client.selection import Selection
from labkit.grading.handin.instant import local_world
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.lessons.checks.testbed import Testbed, open_testbed
from labkit.records.grader_mode import is_grading

_LIMIT_S = 10.0
_KEEP_AFTER_S = 1.0
_SERVER = """#!/bin/sh
trap 'echo "server: closing"; exit 0' TERM INT
echo "server: ready"
sleep 900 &
wait
"""
_SHOP_LAYERS = (
    {
        "app/version": "1\n",
        "app/server": _SERVER,
        "app/secret.key": "do not ship this\n",
        "app/pages/old.html": "old\n",
    },
    {
        "app/version": "2\n",
        "app/.wh.secret.key": "",
        "app/pages/.wh..wh..opq": "",
        "app/pages/new.html": "new\n",
    },
)
_running = ExitStack()


def testbed(script: str, *, keep: bool = False, needs: Sequence[str] = ()) -> None:
    """Run a shell script as root of a new throwaway host, where `mydocker` runs mydocker.py.

    With `keep`, what it has started runs on until the next call, for 15 minutes at most. It is
    skipped if the machine lacks one of its `needs`: `overlay`, `cgroups` or `network`.
    """
    _running.close()
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    try:
        if not is_grading():
            ensure_daemon(selection.paths)
        with ExitStack() as stack:
            host = stack.enter_context(
                open_testbed(local_world("build-runtime", selection=selection))
            )
            host.require(*needs)
            _push_samples(host)
            pid = host.start(["sh", "-c", f"{script}\nwait" if keep else script])
            job = host.wait(pid, limit_s=_LIMIT_S, idle_s=_KEEP_AFTER_S if keep else _LIMIT_S)
            if job.output:
                print(job.output.rstrip())
            if keep and job.state == "sleeping":
                _running.push(stack.pop_all())
                print("It runs on until the next call of testbed(), for 15 minutes at most.")
            elif job.state != "exited":
                print(f"Stopped after {_LIMIT_S:g} s: it was still {job.state}.", file=sys.stderr)
            elif job.status:
                print(f"(exit status {job.status})")
    except NotGradableHere as error:
        print(f"Skipped: {error.message}.")
    except LabkitError as error:
        advice = f"\ntry next: {error.hint}" if error.hint else ""
        print(f"testbed: {error.message}{advice}", file=sys.stderr)


def _push_samples(host: Testbed) -> None:
    host.push("shop:2", host.base.with_layers(*_SHOP_LAYERS))
    damaged = host.base.with_layers({"app/version": "3\n"})
    host.push("shop:damaged", damaged, damaged=damaged.layers[-1])
