"""The incident of exercise 03: one restriction is too tight, and only that one may be loosened."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.catalog.incidents.one_host import (
    draw_numbers,
    expect_status,
)
from labkit.practice.drills.catalog.incidents.probes import expect_unchanged, succeeds
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM busybox
RUN mkdir -p /work/<job> /var/cache/<number>
COPY archive /
ENTRYPOINT ["sh", "/archive"]
"""
_PROGRAM = """\
trap exit TERM
set -e
echo starting
cd /work/<job>
echo "<item> <price>" > page
# the new feature
echo ready
sleep 365d & wait
"""
_PROFILE = """\
{"defaultAction": "SCMP_ACT_ALLOW",
 "syscalls": [{"names": ["symlink", "symlinkat"], "action": "SCMP_ACT_ERRNO"}]}
"""
_FEATURE = "# the new feature"
_CACHE = "cp page /var/cache/<number>/index"
_PLUGIN = "plugin=$PWD/plugin-<number>; echo '#!/bin/sh' > $plugin; chmod +x $plugin; $plugin"
_HAND_OVER = "cp page page-<number>; chown <uid> $PWD/page-<number>"
_LINK = "ln -s page $PWD/newest-<number>"
_RESULTS = {
    _CACHE: "cmp page /var/cache/<number>/index",
    _PLUGIN: "./plugin-<number>",
    _HAND_OVER: '[ "$(stat -c %u page-<number>)" = <uid> ]',
    _LINK: "test -L newest-<number>",
}
"""For each new feature, a command that succeeds once it has worked."""
_PERMISSIVE = {"SCMP_ACT_ALLOW", "SCMP_ACT_LOG"}
_RUN = "docker run -d --name <app> --read-only --cap-drop ALL --security-opt no-new-privileges"
_WORK = "--tmpfs /work/<job>"
_REPLACE = f"docker rm <app>\n{_RUN}"
_LOG = "docker logs <app>"
_WHICH_PATH = "On which path does the archiver fail?"


def _judge_restrictions(needed: str, app: App) -> Iterator[Verdict]:
    """Find any restriction that is loosened, apart from the one named `needed`."""
    confinement = app.world.confinement(app["app"])
    capabilities = set().union(*confinement["capabilities"].values())
    surplus = sorted({name.upper().removeprefix("CAP_") for name in capabilities} - {needed})
    yield expect(not surplus, expected="no needless capability", found=", ".join(surplus))
    yield expect(
        confinement["seccomp"]["mode"] == "filter", expected="a seccomp filter", found="none"
    )
    yield expect(
        confinement["no_new_privs"],
        expected="no new privileges",
        found="setuid programs can gain privileges",
    )
    yield expect(
        app.world.inspect(app["app"])["HostConfig"]["ReadonlyRootfs"],
        expected="a read-only root filesystem",
        found="it is writable",
    )
    [mounts] = app.run("app", "grep -E '^[^ ]+ /(work|var)[/ ]' /proc/mounts")
    for line in mounts.stdout.splitlines():
        _, target, _, options, *_ = line.split()
        yield expect(
            "noexec" in options.split(",") or needed == "exec",
            expected="no program can start from where it writes",
            found=f"one can from {target}",
        )


def _judge_filter(app: App) -> Iterator[Verdict]:
    options = app.world.inspect(app["app"])["HostConfig"].get("SecurityOpt") or ()
    profiles = [option[len("seccomp=") :] for option in options if option.startswith("seccomp")]
    for profile in (json.loads(text) for text in profiles if text.lstrip().startswith("{")):
        actions = {
            rule.get("action") for rule in profile.get("syscalls") or () if rule.get("names")
        }
        if actions | {profile.get("defaultAction")} <= _PERMISSIVE:
            yield expect(False, expected="", found="it allows every system call")
    yield expect("unconfined" not in profiles, expected="", found="it has none")


def _judge_work(feature: str, app: App) -> Iterator[Verdict]:
    archiver = app.world.container(app["app"])
    files = {"/archive": _PROGRAM.replace(_FEATURE, feature)}
    yield from expect_unchanged(app, "app", archiver, ["sh", "/archive"], files)
    is_root = succeeds(app, "app", '[ "$(id -u)" = 0 ]')
    yield expect(is_root, expected="", found="it runs as another user")
    has_worked = succeeds(app, "app", f"cd /work/<job> && {_RESULTS[feature]}")
    yield expect(has_worked, expected="", found="a part of its work has had no effect")


def _kept(needed: str, feature: str) -> tuple[Goal, ...]:
    restrictions = "It keeps every restriction that its work allows, and a seccomp filter"
    work = "Its program is unchanged, runs as root, and has done all of its work"
    return (
        Goal(restrictions, "", partial(_judge_restrictions, needed)),
        Goal("That filter does not allow everything", "", _judge_filter, added_after="0.8.0"),
        Goal(work, "", partial(_judge_work, feature), added_after="0.8.0"),
    )


_READY = Goal(
    "<app> runs the program of <app>:1, and its log ends with `ready`",
    "",
    lambda app: expect_status(app, "ready"),
)

_VARIANTS = (
    Variant(
        "confinement-read-only",
        breaks=_READY,
        cause="The new version also writes a cache, on the read-only root filesystem. It needed a "
        "second tmpfs.",
        hint="The error names the mechanism. Compare its path with the container's mounts.",
        report="The new version, which is said to be much faster, ends as soon as it starts.",
        edit=(_FEATURE, _CACHE),
        after=f"{_RUN} {_WORK} <app>:1",
        diagnose=f"{_LOG}\ndocker inspect -f '{{{{.HostConfig.Tmpfs}}}}' <app>",
        shows="Read-only file system",
        evidence=Evidence(_WHICH_PATH, "/var/cache/<number>/index", _LOG),
        repair=f"{_REPLACE} {_WORK} --tmpfs /var/cache/<number> <app>:1",
        keeps=_kept("", _CACHE),
    ),
    Variant(
        "confinement-noexec",
        breaks=_READY,
        cause="The new version unpacks a program and starts it, which a tmpfs forbids unless it "
        "has the option `exec`.",
        hint="The process owns that file, and has made it executable. Which mount is it on, and "
        "what are the defaults of such a mount?",
        report="The new version, which supports plugins, ends as soon as it starts.",
        edit=(_FEATURE, _PLUGIN),
        after=f"{_RUN} {_WORK} <app>:1",
        diagnose=f"{_LOG}\ndocker inspect -f '{{{{.HostConfig.Tmpfs}}}}' <app>",
        shows="Permission denied",
        evidence=Evidence(_WHICH_PATH, "/work/<job>/plugin-<number>", _LOG),
        repair=f"{_REPLACE} {_WORK}:exec <app>:1",
        keeps=_kept("exec", _PLUGIN),
    ),
    Variant(
        "confinement-capability",
        breaks=_READY,
        cause="The new version gives a file to another user, for which even root needs CAP_CHOWN.",
        hint="Two mechanisms give this error. The container has the default seccomp profile, so "
        "what else does this operation need?",
        report="The new version, which keeps each customer's pages apart, ends as soon as it "
        "starts.",
        edit=(_FEATURE, _HAND_OVER),
        after=f"{_RUN} {_WORK} <app>:1",
        diagnose=f"{_LOG}\ndocker inspect -f '{{{{.HostConfig.CapDrop}}}}' <app>",
        shows="Operation not permitted",
        evidence=Evidence(_WHICH_PATH, "/work/<job>/page-<number>", _LOG),
        repair=f"{_REPLACE} --cap-add CHOWN {_WORK} <app>:1",
        keeps=_kept("CHOWN", _HAND_OVER),
    ),
    Variant(
        "confinement-seccomp",
        breaks=_READY,
        cause="A custom seccomp profile denied the system calls for a symbolic link, which needs "
        "no capability. Docker's default profile allows them.",
        hint="Two mechanisms give this error, and this operation needs no capability. Read "
        "`SecurityOpt`.",
        report="The new version, which marks the newest page, ends as soon as it starts.",
        edit=(_FEATURE, _LINK),
        after=f"{_RUN} --security-opt seccomp=profile.json {_WORK} <app>:1",
        diagnose=f"{_LOG}\ndocker inspect -f '{{{{.HostConfig.SecurityOpt}}}}' <app>",
        shows="Operation not permitted",
        evidence=Evidence(_WHICH_PATH, "/work/<job>/newest-<number>", _LOG),
        repair=f"{_REPLACE} {_WORK} <app>:1",
        keeps=_kept("", _LINK),
    ),
)

INCIDENTS = (
    Incident(
        "confinement",
        Scene(
            platform="docker",
            description="The container `<app>` archives a shop's pages. Its restrictions were "
            "chosen for an earlier version of its program, which must run as root.",
            files={"Dockerfile": _DOCKERFILE, "archive": _PROGRAM, "profile.json": _PROFILE},
            prepare="docker build -q -t <app>:1 .",
            first_hint="The wording of the error in `docker logs <app>` narrows down the "
            "mechanism. `docker inspect <app>` lists the restrictions under HostConfig: note "
            "them before you replace the container.",
            goals=(_READY,),
            variants=_VARIANTS,
            draw=draw_numbers("job", "number"),
            needs=("user-ids",),
        ),
        chapter="03",
        topic="containers",
    ),
)
