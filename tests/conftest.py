"""What every test may ask for. Fixtures that start a lab live beside the tests that need one."""

from __future__ import annotations

import gc
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import hypothesis
import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.privileges import is_administrator
from labkit.base.linux.syscalls import pidfd_open
from labkit.base.packages.uml_installation import why_impossible
from labkit.client.shutdown import take_down
from labkit.records.labs.labs import all_labs

pytest_plugins = [
    "tests.support.plugins.tiers",
    "tests.support.plugins.recording",
    "tests.support.plugins.rule_errors",
    "tests.support.plugins.scheduling",
    "tests.support.plugins.skips",
    "tests.support.plugins.uplink",
    "tests.support.plugins.used_home",
    "tests.support.plugins.watchdog",
    "tests.support.plugins.workers",
]

# Every tier makes the same random choices on every run. To look for new failures, set
# LABKIT_TEST_SEED or HYPOTHESIS_PROFILE=explores.
hypothesis.settings.register_profile("lands", derandomize=True, deadline=None)
hypothesis.settings.register_profile("explores", deadline=None, max_examples=250)
# tests/tools/mutate needs only to know whether a test fails, and not its smallest example.
hypothesis.settings.register_profile(
    "mutants", hypothesis.settings.get_profile("lands"), phases=["explicit", "generate"]
)
hypothesis.settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "lands"))
os.environ.setdefault("LABKIT_TEST_SEED", "1")
# A test that opens a chapter would otherwise fetch the next one's images too.
os.environ.setdefault("LABKIT_PREFETCH", "off")

# No test may ask a public registry, also when `make test` runs outside CI.
if "MOCK_INTERNET" not in os.environ:
    os.environ.setdefault("LABKIT_OFFLINE", "images")

# Tests compare file modes, and Debian 13 and Ubuntu give users the umask 002.
os.umask(0o022)
# From util-linux 2.39 on, mount(8) uses fsconfig(2), which limits `lowerdir` to 255 bytes.
os.environ["LIBMOUNT_FORCE_MOUNT2"] = "always"

# A shell without job control starts `make test &` with SIGINT ignored, for all its descendants
# too; the tests of the stop button would then wait for ever.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.fixture(scope="session", autouse=True)
def _private_default_lab() -> Iterator[None]:
    """Keep tests that name no lab away from the developer's own, and from other workers'."""
    folder = Path(tempfile.mkdtemp(prefix="lkd", dir="/tmp"))
    paths = LabPaths(folder / "home", folder / "run")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LABKIT_HOME", str(paths.home))
        patch.setenv("LABKIT_RUN", str(paths.run))
        yield
    for lab in [*(lesson.paths for lesson in all_labs(paths)), paths]:
        if lab.lab_socket.exists():
            take_down(lab)
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(autouse=True)
def _signals_as_found() -> Iterator[None]:
    """A program that is about to become another one (execv) gives up its own signal handlers; where
    a test keeps it from doing so, the next test's SIGINT would end all of pytest."""
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGCHLD)
    before = {number: signal.getsignal(number) for number in numbers}
    yield
    for number, handler in before.items():
        if signal.getsignal(number) != handler:
            signal.signal(number, handler)


@pytest.fixture(autouse=True)
def _no_chapter_outlives_its_test() -> Iterator[None]:
    """`%lab chapter` sets this variable, under which a client refuses to change a fake engine."""
    yield
    os.environ.pop("LABKIT_CHAPTER", None)
    os.environ.pop("LABKIT_OWNER", None)


@pytest.fixture
def short_tmp() -> Iterator[Path]:
    """A folder whose name leaves room for socket addresses (108 bytes); pytest's own does not."""
    folder = Path(tempfile.mkdtemp(prefix="lk", dir="/tmp"))
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def lab_paths(short_tmp: Path) -> LabPaths:
    """The folders of a lab that belongs to one test."""
    paths = LabPaths(short_tmp / "home", short_tmp / "run")
    paths.prepare()
    return paths


def no_namespaces() -> str:
    """Why there can be no containers here, or an empty text."""
    from labkit.host.isolation.probe import probe

    capabilities = probe()
    if capabilities.mode != "hollow":
        return ""
    return f"no containers here: {capabilities.reasons[0].name}: {capabilities.reasons[0].found}"


def no_privileged_root() -> str:
    """Why a lab here would not be rootful, or an empty text."""
    return no_namespaces() or ("" if is_administrator() else "needs root with CAP_SYS_ADMIN")


def no_chown() -> str:
    """Why files cannot be given to other users here, or an empty text."""
    with tempfile.TemporaryFile() as file:
        try:
            os.fchown(file.fileno(), os.geteuid() + 1, -1)
        except OSError:
            return "needs root to change a file's owner"
    return ""


def no_mounted_root() -> str:
    """Why `/` is not the root of its mount namespace, or an empty text.

    In a chroot, entering a container's mount namespace from outside it (setns(2)) leads to the
    machine's root; a lab's anchor makes its own tree a true root, a bare runtime cannot.
    """
    # Re-entering its own mount namespace resets a process's root (setns(2)).
    question = """
import contextlib, os, sys
from labkit.base.linux.syscalls import CLONE_NEWNS, setns
root = os.stat("/")
with contextlib.suppress(OSError):
    setns(os.open("/proc/self/ns/mnt", os.O_RDONLY), CLONE_NEWNS)
sys.exit(not os.path.samestat(root, os.stat("/")))
"""
    result = subprocess.run([sys.executable, "-c", question], capture_output=True, check=False)
    return "needs a root of its own: this is a chroot" if result.returncode else ""


def no_user_namespaces() -> str:
    """Why no user namespace can be made here, or an empty text (user_namespaces(7))."""
    attempt = "from labkit.base.linux.syscalls import *; unshare(CLONE_NEWUSER)"
    result = subprocess.run([sys.executable, "-c", attempt], capture_output=True, check=False)
    refused = "needs user namespaces: the kernel refuses to make one here"
    return "" if result.returncode == 0 else refused


def no_other_ids() -> str:
    """Why only root's id means something here, or an empty text (user_namespaces(7))."""
    lines = Path("/proc/self/uid_map").read_text().splitlines()
    ranges = [(int(first), int(count)) for first, _, count in map(str.split, lines)]
    reached = any(first <= 65_534 < first + count for first, count in ranges)
    return "" if reached else "needs more ids than this user namespace has"


def no_id_range() -> str:
    """Why containers can have no user but root here, or an empty text."""
    from labkit.host.isolation.idmap import has_subordinate_ids

    if is_administrator() or has_subordinate_ids():
        return ""
    return "needs a range of user IDs, which `make setup` adds"


def no_busybox() -> str:
    """Why the busybox stand-in would lack httpd, wget and nc, or an empty text."""
    from labkit.host.offline.standins.busybox import find_busybox

    return "" if find_busybox() else "busybox is not installed"


def no_pidfd() -> str:
    """Why a process cannot be held by a descriptor, or an empty text."""
    try:
        os.close(pidfd_open(os.getpid()))
    except OSError as error:
        return f"needs pidfd_open: {os.strerror(error.errno)}"
    return ""


REQUIREMENTS = {
    "pidfd": no_pidfd,
    "uml_host": why_impossible,
    "root": no_privileged_root,
    "chown": no_chown,
    "namespaces": no_namespaces,
    "mounted_root": no_mounted_root,
    "user_namespaces": no_user_namespaces,
    "other_ids": no_other_ids,
    "id_range": no_id_range,
    "busybox": no_busybox,
}


@pytest.hookimpl(trylast=True)  # after the other conftest files have added their markers
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Skip the tests whose markers ask for something that this machine cannot do."""
    for marker, obstacle in REQUIREMENTS.items():
        marked = [item for item in items if item.get_closest_marker(marker)]
        if marked and (reason := obstacle()):
            for item in marked:
                item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Exempt the imported modules and thousands of test items from garbage collection."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()
