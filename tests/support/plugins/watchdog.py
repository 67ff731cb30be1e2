"""A pytest plugin that ends a process which pytest-timeout cannot, and prints its threads' stacks.

pytest-timeout raises an exception once. That does not end a call into C, a cleanup that hangs as
well, or a thread that Python waits for at exit. pytest-xdist replaces a worker that ends this way.
"""

import faulthandler
import os

import pytest

STDERR = pytest.StashKey[int]()


def arm(config, marker=None):
    timeout = marker.args[0] if marker else config.getoption("timeout")
    if timeout is None:
        timeout = os.environ.get("PYTEST_TIMEOUT") or config.getini("timeout")
    faulthandler.cancel_dump_traceback_later()
    if timeout_s := float(timeout):
        faulthandler.dump_traceback_later(1.5 * timeout_s, file=config.stash[STDERR], exit=True)


def pytest_configure(config):
    config.stash[STDERR] = os.dup(2)  # the original is captured while a test runs


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    arm(item.config, item.get_closest_marker("timeout"))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item):
    arm(item.config)  # pytest cancels every timer when a test fails


def pytest_runtest_logfinish():
    faulthandler.cancel_dump_traceback_later()  # a worker may now wait for the others


def pytest_unconfigure(config):
    if not hasattr(config, "workerinput"):  # a worker waits for the others, and xdist then ends it
        arm(config)
