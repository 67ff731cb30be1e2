"""Restart policies and health checks with the real client, also across the ends of the daemon and
of the lab."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Callable, Iterator
from urllib.parse import quote

import pytest

from tests.lab.conftest import Lab, private_lab


def eventually(check: Callable[[], bool], *, within_s: float = 30) -> None:
    deadline = time.monotonic() + within_s
    while not check():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def inspect_field(lab: Lab, template: str, name: str) -> str:
    return lab.ok("inspect", "-f", template, name).strip()


def events(lab: Lab, name: str) -> list[str]:
    filters = quote(json.dumps({"container": [inspect_field(lab, "{{.Id}}", name)]}))
    _, text = lab.request("GET", f"/events?since=1&until={time.time():.9f}&filters={filters}")
    lines = [json.dumps(text)] if isinstance(text, dict) else str(text).splitlines()
    return [json.loads(line)["Action"] for line in lines]


@pytest.fixture
def own() -> Iterator[Lab]:
    """A lab that a test may end."""
    if shutil.which("docker") is None:
        pytest.skip("the docker client is not installed")
    with private_lab() as lab:
        lab.ok("pull", "-q", "busybox")
        yield lab
        identifiers = lab.ok("ps", "-aq").split()
        if identifiers:
            lab.ok("rm", "-f", *identifiers)


def test_on_failure_restarts_up_to_its_maximum_retry_count(clean_lab: Lab) -> None:
    clean_lab.docker("run", "-d", "--name", "c1", "--restart", "on-failure:2", "busybox", "false")
    eventually(lambda: inspect_field(clean_lab, "{{.State.Status}}", "c1") == "exited")
    assert inspect_field(clean_lab, "{{.RestartCount}} {{.State.ExitCode}}", "c1") == "2 1"
    recorded = events(clean_lab, "c1")
    assert recorded.count("start") == 3
    assert recorded.count("die") == 3
    clean_lab.ok("run", "-d", "--name", "c2", "--restart", "on-failure:2", "busybox", "true")
    eventually(lambda: inspect_field(clean_lab, "{{.State.Status}}", "c2") == "exited")
    assert inspect_field(clean_lab, "{{.RestartCount}}", "c2") == "0"


def test_the_waits_between_restarts_double(clean_lab: Lab) -> None:
    clean_lab.ok("run", "-d", "--name", "c1", "--restart", "always", "busybox", "false")
    eventually(lambda: int(inspect_field(clean_lab, "{{.RestartCount}}", "c1")) >= 4)
    filters = quote(json.dumps({"container": [inspect_field(clean_lab, "{{.Id}}", "c1")]}))
    _, text = clean_lab.request("GET", f"/events?since=1&until={time.time():.9f}&filters={filters}")
    rows = [json.loads(line) for line in str(text).splitlines()]
    dies = [row["timeNano"] for row in rows if row["Action"] == "die"]
    starts = [row["timeNano"] for row in rows if row["Action"] == "start"]
    # No wait is shorter than Docker's: 100, 200, 400 ms …
    waits = [(start - die) / 1e6 for die, start in zip(dies, starts[1:], strict=False)]
    assert all(wait >= 100 * 2**number - 20 for number, wait in enumerate(waits[:4]))
    assert "Restarting (1)" in clean_lab.ok("ps", "-a") or "Up" in clean_lab.ok("ps", "-a")
    clean_lab.ok("stop", "-t", "0", "c1")
    assert inspect_field(clean_lab, "{{.State.Status}}", "c1") == "exited"


def test_policies_hold_across_the_death_of_the_daemon_and_the_end_of_the_lab(own: Lab) -> None:
    for name, policy in (
        ("never", "no"), ("ever", "always"), ("ever-stopped", "always"),
        ("unless", "unless-stopped"), ("unless-stopped", "unless-stopped"),
    ):  # fmt: skip
        own.ok("run", "-d", "--name", name, "--restart", policy, "busybox", "sleep", "1d")
    own.ok("stop", "-t", "0", "ever-stopped", "unless-stopped")
    pid = inspect_field(own, "{{.State.Pid}}", "never")
    own.kill()
    own.start()
    # The daemon's death ends nothing; `always` means also what was stopped by hand.
    assert inspect_field(own, "{{.State.Pid}}", "never") == pid
    eventually(lambda: inspect_field(own, "{{.State.Status}}", "ever-stopped") == "running")
    assert inspect_field(own, "{{.State.Status}}", "unless-stopped") == "exited"
    own.ok("stop", "-t", "0", "ever-stopped")
    own.down()
    own.start()
    for name in ("ever", "unless", "ever-stopped"):
        eventually(lambda name=name: inspect_field(own, "{{.State.Status}}", name) == "running")
    assert inspect_field(own, "{{.State.Status}}", "never") == "exited"
    assert inspect_field(own, "{{.State.Status}}", "unless-stopped") == "exited"


def test_a_health_check_logs_its_probes(clean_lab: Lab) -> None:
    clean_lab.ok(
        "run", "-d", "--name", "c1", "--health-cmd", "echo looked; test -e /well",
        "--health-interval", "100ms", "--health-retries", "2", "busybox", "sleep", "1d",
    )  # fmt: skip
    eventually(lambda: inspect_field(clean_lab, "{{.State.Health.Status}}", "c1") == "unhealthy")
    assert "(unhealthy)" in clean_lab.ok("ps", "--filter", "health=unhealthy")
    clean_lab.ok("exec", "c1", "touch", "/well")
    eventually(lambda: inspect_field(clean_lab, "{{.State.Health.Status}}", "c1") == "healthy")
    eventually(lambda: inspect_field(clean_lab, "{{len .State.Health.Log}}", "c1") == "5")
    last = json.loads(inspect_field(clean_lab, "{{json .State.Health}}", "c1"))
    assert last["FailingStreak"] == 0
    assert (last["Log"][-1]["ExitCode"], last["Log"][-1]["Output"]) == (0, "looked\n")
    recorded = events(clean_lab, "c1")
    assert recorded.index("health_status: unhealthy") < recorded.index("health_status: healthy")
    probe = "/bin/sh -c echo looked; test -e /well"
    assert f"exec_create: {probe}" in recorded
    assert f"exec_start: {probe}" in recorded
    assert "exec_die" in recorded


def test_failures_while_starting_do_not_count(clean_lab: Lab) -> None:
    clean_lab.ok(
        "run", "-d", "--name", "c1", "--health-cmd", "false", "--health-interval", "50ms",
        "--health-start-period", "1h", "--health-start-interval", "50ms", "--health-retries", "1",
        "busybox", "sleep", "1d",
    )  # fmt: skip
    eventually(lambda: inspect_field(clean_lab, "{{len .State.Health.Log}}", "c1") == "5")
    template = "{{.State.Health.Status}} {{.State.Health.FailingStreak}}"
    assert inspect_field(clean_lab, template, "c1") == "starting 0"


def test_a_hanging_probe_times_out_and_no_healthcheck_disables_health(clean_lab: Lab) -> None:
    clean_lab.ok(
        "run", "-d", "--name", "c1", "--health-cmd", "sleep 1d", "--health-interval", "50ms",
        "--health-timeout", "200ms", "--health-retries", "1", "busybox", "sleep", "1d",
    )  # fmt: skip
    eventually(lambda: inspect_field(clean_lab, "{{.State.Health.Status}}", "c1") == "unhealthy")
    entry = json.loads(inspect_field(clean_lab, "{{json .State.Health.Log}}", "c1"))[0]
    assert entry["ExitCode"] == -1
    assert entry["Output"].startswith("Health check exceeded timeout (200ms)")
    clean_lab.ok("run", "-d", "--name", "c2", "--no-healthcheck", "busybox", "sleep", "1d")
    assert inspect_field(clean_lab, "{{.State.Health}}", "c2") == "<nil>"
    assert clean_lab.ok("ps", "--filter", "health=none", "--format", "{{.Names}}") == "c2\n"


def test_a_hanging_probe_keeps_its_output_and_long_output_is_truncated(clean_lab: Lab) -> None:
    options = ("--health-interval", "50ms", "--health-timeout", "300ms", "--health-retries", "1")
    hangs = "echo connected; sleep 1d"
    clean_lab.ok("run", "-d", "--name", "c1", "--health-cmd", hangs, *options, "busybox", "top")
    long = "head -c 5000 /dev/zero | tr '\\0' x"
    clean_lab.ok("run", "-d", "--name", "c2", "--health-cmd", long, *options, "busybox", "top")
    for name in ("c1", "c2"):
        eventually(
            lambda name=name: inspect_field(clean_lab, "{{len .State.Health.Log}}", name) != "0"
        )
    first = "{{(index .State.Health.Log 0).Output}}"
    assert (
        inspect_field(clean_lab, first, "c1") == "Health check exceeded timeout (300ms): connected"
    )
    assert inspect_field(clean_lab, first, "c2") == "x" * 4096 + "..."


def test_health_resets_while_the_daemon_is_down_and_old_probes_stay(clean_lab: Lab) -> None:
    clean_lab.ok(
        "run", "-d", "--name", "c1", "--health-cmd", "true", "--health-interval", "100ms",
        "busybox", "sleep", "1d",
    )  # fmt: skip
    verdict, probes = "{{.State.Health.Status}}", "{{len .State.Health.Log}}"
    eventually(lambda: inspect_field(clean_lab, probes, "c1") == "5")
    clean_lab.ok("pause", "c1")
    assert inspect_field(clean_lab, verdict, "c1") == "unhealthy"
    clean_lab.ok("unpause", "c1")
    eventually(lambda: inspect_field(clean_lab, verdict, "c1") == "healthy")
    clean_lab.ok("stop", "-t", "0", "c1")
    assert inspect_field(clean_lab, f"{verdict} {probes}", "c1") == "unhealthy 5"
    clean_lab.ok("start", "c1")
    assert inspect_field(clean_lab, probes, "c1") == "5"
    eventually(lambda: inspect_field(clean_lab, verdict, "c1") == "healthy")


def test_a_container_that_removes_itself_keeps_its_files_over_a_restart(lab: Lab) -> None:
    lab.ok("run", "-d", "--rm", "--name", "passing", "busybox", "sleep", "1d")
    lab.ok("exec", "passing", "touch", "/kept")
    lab.ok("restart", "-t", "0", "passing")
    assert lab.ok("exec", "passing", "ls", "/kept") == "/kept\n"
    lab.ok("rm", "-f", "passing")
