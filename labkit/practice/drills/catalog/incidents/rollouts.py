"""The incident of exercise 14: the release of a service's second version has failed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.leaks import leaks_in_swarm
from labkit.practice.drills.catalog.incidents.losses import OWN_COPY
from labkit.practice.drills.catalog.incidents.probes import expect_unchanged, succeeds
from labkit.practice.drills.catalog.incidents.swarm_services import (
    UPDATE,
    manager,
    running_tasks,
    task_container,
)
from labkit.practice.drills.catalog.shop import expect_none, notices_outage
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant, fill

# Each version's needs are in its image. The provider's answer is imitated by comparing serials.
_PROGRAM = """\
trap exit TERM
. /release
die() { echo "version $VERSION: $*" >&2; exit 1; }
key=$(cat "/run/secrets/$KEY_FILE") || die "cannot read the payment key"
grep -q "^$SETTING=." /etc/shop.conf || die "/etc/shop.conf has no line $SETTING=on"
grep -qx 'offer=<item> <price>' /etc/shop.conf || die "/etc/shop.conf lacks the current offer"
mkdir -p /tmp/www
cd /tmp/www
echo ok > healthz
if [ "${key%%:*}" = "$SERIAL" ]; then
    echo "version $VERSION sells <item> <price>" > index.html
else
    echo "payments are closed" > index.html
    echo "version $VERSION: the provider has revoked key ${key%%:*}; its successor is $SERIAL" >&2
fi
echo "version $VERSION: listening on port $LISTEN"
httpd -f -p "$LISTEN" -h /tmp/www & wait
"""
_DOCKERFILE = """\
FROM busybox
ARG RELEASE
COPY shop /shop
COPY $RELEASE /release
CMD ["sh", "/shop"]
"""
_FIRST_RELEASE = "VERSION=1\nKEY_FILE=payment-key\nSETTING=offer\nSERIAL=<serial>\nLISTEN=<port>\n"
_SECOND_RELEASE = _FIRST_RELEASE.replace("VERSION=1", "VERSION=2")
_HEALTH = "--health-cmd 'wget -qO- 127.0.0.1:{}/healthz'"
_PREPARE = f"""
docker build -q -t <app>:1 --build-arg RELEASE=release-1 .
docker build -q -t <app>:2 --build-arg RELEASE=release-2 .
docker config create <app>-settings shop.conf
docker secret create --label serial=<serial> <app>-key key
docker service create -d --no-resolve-image --name <app> --replicas 2 \\
  --secret source=<app>-key,target=payment-key \\
  --config source=<app>-settings,target=/etc/shop.conf \\
  {_HEALTH.format("<port>")} --health-interval 1s --health-retries 3 \\
  --update-order start-first --update-parallelism 2 --update-monitor 1s <app>:1
labkit until 2/2 -- docker service ls --filter name=<app>
"""
_RELEASE = f"{UPDATE} --image <app>:2"
_LOGS = "docker service logs --tail 3 <app>"
_SPECIFICATION = "docker service inspect --pretty <app>"
_LOOK = f"{_SPECIFICATION}\n{_LOGS}"


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    serials = random.sample(range(10000, 100000), 3)
    new_secret, test_secret = random.sample("abcdef", 2)
    return {
        "serial": serials[0],
        "new_serial": serials[1],
        "test_serial": serials[2],
        "new_secret": new_secret,
        "test_secret": test_secret,
        "key_file": f"merchant-{random.randrange(1000, 10000)}",
        "setting": f"tariff_{random.randrange(1000, 10000)}",
    }


def _in_version_2(old: str, new: str) -> tuple[str, str]:
    return _SECOND_RELEASE, _SECOND_RELEASE.replace(old, new)


def _judge_release(app: App) -> Iterator[Verdict]:
    tasks = running_tasks(app, "app")
    images = [task.image.partition("@")[0] for task in tasks]
    yield expect(
        len(tasks) >= 2 and set(images) == {f"{app['app']}:2"},
        expected="two running tasks of <app>:2",
        found=", ".join(images) or "none",
    )
    for page in app.run("app", ". /release; timeout 3 wget -qO- 127.0.0.1:$LISTEN"):
        yield expect(
            f"version 2 sells {app['item']} {app['price']}" in page.stdout,
            expected="version 2 sells <item> <price>",
            found=page.stdout.strip() or "no page",
        )


def _judge_health_check(app: App) -> Iterator[Verdict]:
    spec = manager(app).service(app["app"]).details["Spec"]["TaskTemplate"]["ContainerSpec"]
    kind, *words = dig(spec, "Healthcheck", "Test", default=None) or ["NONE"]
    yield expect(kind != "NONE", expected="a health check", found="none")
    command = ["sh", "-c", *words] if kind == "CMD-SHELL" else words
    yield expect(
        notices_outage(app.shells("app")[0], command),
        expected="a command that fails when the server is stopped or /healthz fails",
        found="it does not notice",
    )


def _judge_keys(app: App) -> Verdict:
    swarm = manager(app)
    leaks = [leak for key in ("token", "old_token") for leak in leaks_in_swarm(swarm, app[key])]
    return expect_none(leaks, "payment keys only in secrets")


def _judge_genuine(release: str, key: str, app: App) -> Iterator[Verdict]:
    files = {"/shop": _PROGRAM, "/release": release}
    for task in running_tasks(app, "app"):
        yield from expect_unchanged(app, "app", task_container(app, task), ["sh", "/shop"], files)
    has_key = succeeds(app, "app", f'. /release; [ "$(cat /run/secrets/$KEY_FILE)" = {key} ]')
    yield expect(has_key, expected="", found="the provider would refuse a payment")


def _may_have_key(secret: str, key: str, app: App) -> bool:
    """Nobody can read a secret, so any that is newer than the incident may be a copy of the key."""
    swarm = manager(app)
    others = {"<app>-key", "<app>-key-<test_secret>"} - {secret}
    others = {fill(name, app.values) for name in others}
    # Both times are in UTC, and may differ in the form of a second's fraction.
    built_at = app.world.image(f"{app['app']}:1")["Created"][:19]
    for stored in swarm.secrets():
        if stored["Spec"]["Name"] not in others and stored["CreatedAt"][:19] >= built_at:
            return True
    if swarm.services(name=app["app"]) and running_tasks(app, "app"):
        return not succeeds(app, "app", f"! grep -rF {key} /run/secrets")
    return False


def _describe_loss(secret: str, key: str, app: App) -> str:
    with suppress(Missing):  # then nothing is certain
        if not _may_have_key(secret, key, app) and app.world.is_nowhere(fill(key, app.values)):
            return f"No secret or task has the payment key for version 2 any more, {OWN_COPY}"
    return ""


_RELEASED = Goal("Two tasks run <app>:2, and sell <item> at <price>", "", _judge_release)

_VARIANTS = (
    Variant(
        "rollouts-secret-file",
        breaks=_RELEASED,
        cause="Version 2 reads its key under another file name, so its tasks failed, and Swarm "
        "paused the update.",
        hint="Compare what the new tasks miss with what the service gives them.",
        diagnose=_LOOK,
        shows="(?s)paused.*cannot read the payment key",
        edit=_in_version_2("payment-key", "<key_file>"),
        after=f"{_RELEASE} <app>",
        repair=f"{UPDATE} --secret-rm <app>-key "
        "--secret-add source=<app>-key,target=<key_file> <app>",
        report="We released version 2 an hour ago, but customers still get version 1.",
        evidence=Evidence(
            "Version 2 expects something under a new name. Which name (without a directory)?",
            "<key_file>",
            _LOGS,
        ),
    ),
    Variant(
        "rollouts-config-setting",
        breaks=_RELEASED,
        cause="Version 2 needs a setting that the config lacked, so its tasks failed. A config is "
        "immutable, and must be replaced.",
        hint="What do the new tasks miss? `docker config inspect --pretty` shows a config's "
        "content, and `--config-rm` and `--config-add` work like the options for secrets.",
        diagnose=f"{_LOOK}\ndocker config inspect --pretty <app>-settings",
        shows="(?s)paused.*has no line",
        edit=_in_version_2("=offer", "=<setting>"),
        after=f"{_RELEASE} <app>",
        repair=f"""docker config create <app>-settings-2 - <<EOF
offer=<item> <price>
<setting>=on
EOF
{UPDATE} --config-rm <app>-settings \
--config-add source=<app>-settings-2,target=/etc/shop.conf <app>""",
        report="Version 2 works on the developers' machines, but its release never finishes.",
        evidence=Evidence(
            "Version 2 expects something that version 1 did not. What is its name?",
            "<setting>",
            _LOGS,
        ),
    ),
    Variant(
        "rollouts-health-port",
        breaks=_RELEASED,
        cause="Version 2 listens on another port than the service's health check asked, so no task "
        "became healthy, and Swarm rolled back.",
        hint="Why did Swarm give up on the new tasks? Compare their log with the test that they "
        "had to pass. `--health-cmd` replaces that.",
        diagnose=f"docker service ps --no-trunc <app>\n{_LOOK}",
        shows="(?s)rollback_completed.*version 2: listening",
        edit=_in_version_2("<port>", "<api_port>"),
        after=f"{_RELEASE} --update-failure-action rollback --update-monitor 20s <app>",
        repair=f"{_RELEASE} {_HEALTH.format('<api_port>')} <app>",
        report="We released version 2, and saw no error. A minute later, version 1 was back.",
        evidence=Evidence(
            "The two versions differ in a number, apart from their own. What is it in version 2?",
            "<api_port>",
            _LOGS,
        ),
    ),
    Variant(
        "rollouts-revoked-key",
        breaks=_RELEASED,
        cause="The new payment key was stored as a secret, but the service still had the revoked "
        "one. Its health check did not notice, so the update completed.",
        hint="What does the log complain about? `docker secret inspect --pretty` shows no value, "
        "but it shows labels.",
        diagnose=f"{_LOGS}\ndocker secret ls\n"
        f"docker secret inspect --pretty <app>-key-<new_secret>",
        shows="has revoked",
        edit=_in_version_2("<serial>", "<new_serial>"),
        after=f"""
docker secret create --label serial=<test_serial> <app>-key-<test_secret> test-key
docker secret create --label serial=<new_serial> <app>-key-<new_secret> new-key
{_RELEASE} <app>""",
        repair=f"{UPDATE} --secret-rm <app>-key "
        "--secret-add source=<app>-key-<new_secret>,target=payment-key <app>",
        report="Swarm says that the release of version 2 is complete, but nobody can pay.",
        evidence=Evidence(
            "Version 2 needs something that has a serial number. Which number?",
            "<new_serial>",
            _LOGS,
        ),
    ),
)


def _variant(fault: Variant) -> Scene:
    """Return the scene with one variant, and with the goal and the loss that depend on it."""
    _, release = fault.edit
    secret, key = "<app>-key", "<serial>:<old_token>"
    if "<new_serial>" in release:
        secret, key = "<app>-key-<new_secret>", "<new_serial>:<token>"
    genuine = Goal(
        "Version 2 is unchanged, and the provider would accept its payments",
        "",
        partial(_judge_genuine, release, key),
        added_after="0.8.0",
    )
    variants = (replace(fault, keeps=(genuine,)),)
    return replace(_SCENE, variants=variants, loss=partial(_describe_loss, secret, key))


_SCENE = Scene(
    platform="swarm",
    workers=2,
    description="The service <app> runs a shop with two replicas. Its images, <app>:1 and "
    "<app>:2, come from another team, and you may not change them.",
    files={
        "Dockerfile": _DOCKERFILE,
        "shop": _PROGRAM,
        "release-1": _FIRST_RELEASE,
        "release-2": _SECOND_RELEASE,
        "shop.conf": "offer=<item> <price>\n",
        "key": "<serial>:<old_token>",
        "new-key": "<new_serial>:<token>",
        "test-key": "<test_serial>:<first_order>",
    },
    prepare=_PREPARE,
    first_hint=f"`{_SPECIFICATION}` says how the update ended, `docker service ps --no-trunc "
    "<app>` what happened to each task, and `docker service logs <app>` why.",
    goals=(
        _RELEASED,
        Goal("Swarm would notice a task whose /healthz fails", "", _judge_health_check),
        Goal("No payment key is in a specification or a config", "", _judge_keys),
    ),
    draw=_draw,
)

INCIDENTS = (Incident("rollouts", *map(_variant, _VARIANTS), chapter="14", topic="swarm"),)
