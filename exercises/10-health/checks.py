"""The checks of exercise 10."""

from collections.abc import Iterator
from datetime import datetime

from labkit.checks import (
    ExecResult,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_equal,
    expect_failing_health_check,
    expect_in,
    passes_health_check,
    recording,
    trial_server,
)
from labkit import incidents as incident

SECOND_NS = 10**9


def get(world: World, name: str, port: int) -> ExecResult:
    return world.exec(name, ["wget", "-T", "5", "-qO-", f"127.0.0.1:{port}"])


def wait_for_server(world: World, name: str, port: int) -> None:
    def accepts() -> Verdict:
        output = get(world, name, port).output
        return expect("refused" not in output, expected="an open port", found=output)

    eventually(accepts, 10)


def repeat_interrupted_incident(world: World) -> None:
    """Give the kiosk its fault again, if it had it when the lab stopped."""
    created_at = datetime.fromisoformat(world.inspect("kiosk")["Created"]).timestamp()
    if created_at > world.status()["started_at"]:
        return
    wait_for_server(world, "kiosk", 9000)
    _, incident, later = world.logs("kiosk").rpartition("POST /fault")
    answers, restart, _ = later.partition("listens")
    if not (incident and restart and " 503" in answers):
        return
    print("The stop of the lab had ended the incident, so kiosk gets the fault `unready` again.")
    # Until the first success, the start period hides failures.
    status = ("State", "Health", "Status")
    eventually(lambda: expect_equal(dig(world.inspect("kiosk"), *status), "healthy"), 10)
    world.exec("kiosk", ["wget", "-qO-", "--post-data", "unready", "127.0.0.1:9000/fault"])


@check(
    title="Level 1: the image has the port and the check's timing",
    level=1,
    points=2,
    out_of=4,
    cell="level-2-image",
    hint=[
        "The README names the variable for the port. Which instruction sets a variable?",
        "The chapter's table of health options has one for each requirement.",
    ],
)
def image(world: World) -> Iterator[Verdict]:
    image_id = world.inspect("kiosk")["Image"]
    config = world.image(image_id)["Config"]
    with trial_server(world, image_id) as trial, recording():
        page = get(world, trial, 9000)
    yield expect("shop" in page.stdout, expected="the shop on port 9000", found=page.output)
    options = config.get("Healthcheck") or {}
    interval_s = options.get("Interval", 0) / SECOND_NS or 30
    yield expect(interval_s <= 2, expected="at most 2 s between checks", found=f"{interval_s:g} s")
    retries = options.get("Retries") or 3
    yield expect(retries == 2, expected="unhealthy after 2 failures", found=f"after {retries}")
    start_s = options.get("StartPeriod", 0) / SECOND_NS
    yield expect(start_s >= 60, expected="a minute to start", found=f"{start_s:g} s")


@check(
    title="Level 1: the health check notices the incident",
    level=1,
    points=3,
    cell="level-2-fault",
    hint=[
        "Which of the README's paths fail with the fault `unready`, and which one does not?",
        "`docker inspect -f '{{json .State.Health}}' kiosk` shows the last results.",
    ],
)
def health(world: World) -> Verdict:
    def is_unhealthy() -> Verdict:
        return expect_equal(dig(world.inspect("kiosk"), "State", "Health", "Status"), "unhealthy")

    repeat_interrupted_incident(world)
    # The image is tried in new containers, so the result does not depend on the kiosk's past.
    image_id = world.inspect("kiosk")["Image"]
    test = dig(world.image(image_id), "Config", "Healthcheck", "Test", default=[])
    env = world.inspect("kiosk")["Config"]["Env"]
    with trial_server(world, image_id, env) as trial:
        passes = passes_health_check(world, trial, test)
    return (
        expect(passes, expected="healthy before the fault", found="a working shop fails the check")
        and expect_failing_health_check(
            world, image_id, test, {"unready": ["FAULT=unready"]}, env=env
        )
        and expect_in("503", get(world, "kiosk", 9000).output)
        and eventually(is_unhealthy, 10)
    )


@check(
    title="Level 2: the checkout stays up",
    level=2,
    points=2.5,
    cell="incident-a-repair",
    hint=incident.hints("checkout"),
    wait_s=3,
)
def checkout_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "checkout")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=1,
    cell="incident-a-evidence",
    hint=incident.hints("checkout", for_evidence=True),
)
def checkout_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "checkout")


@check(
    title="Level 3: the branch works, and can be observed",
    level=3,
    points=2.5,
    cell="incident-b-repair",
    hint=incident.hints("monitoring"),
    wait_s=12,
)
def monitoring_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "monitoring")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-b-evidence",
    hint=incident.hints("monitoring", for_evidence=True),
)
def monitoring_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "monitoring")
