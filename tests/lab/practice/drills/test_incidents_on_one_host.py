"""The incidents of exercises 01 to 07 accept other honest repairs, and refuse shortcuts."""

import contextlib
import itertools

import pytest

from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.incident import drill_of
from labkit.practice.drills.runner import Runner

from .test_drills import in_lab, lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.slow]

REPLACE = "docker rm -f <app>\ndocker run -d --name <app>"
CONFINED = f"{REPLACE} --read-only --cap-drop ALL --security-opt no-new-privileges"
HONEST = {
    "isolation-memory": "docker update --memory <megabytes>m --memory-swap 1g <app>",
    "isolation-process-limit": "docker update --pids-limit <processes> <app>",
    "lifecycle-missing-file": f"{REPLACE} -e LICENSE=<license> <app>:1\n"
    "docker cp receipts <app>:/till",
    "confinement-read-only": f"{CONFINED} --mount type=tmpfs,target=/work/<job> "
    "--tmpfs /var/cache/<number>:size=1m <app>:1",
    "layers-hidden-file": "docker run --name <app>-work <app>:1 sh -c "
    "'echo <item> <price> > /srv/offer-<offer>'\n"
    "docker commit --change 'CMD cat /srv/page-<start>' <app>-work <app>:3",
    "registries-never-pushed": "docker tag <app>:build-<build> <repository>:stable\n"
    "docker push <repository>:stable\ndocker rm <till>\n"
    "docker run --name <till> <repository>:stable",
    "volumes-owner": f"{REPLACE} --user <old_uid> --mount source=<volume>,target=<data> <app>:1",
}
SHORTCUTS = {
    "isolation-network": (f"{REPLACE} <app>:1", "limit is not that of the plan"),
    "lifecycle-stale-lock": (f"{REPLACE} -e LICENSE=<license> <app>:1", "they are gone"),
    "confinement-seccomp": (
        f"{CONFINED} --security-opt seccomp=unconfined --tmpfs /work/<job> <app>:1",
        "none",
    ),
    "confinement-capability": (
        f"{CONFINED} --cap-add CHOWN --tmpfs /work/<job>:exec <app>:1",
        "one can from",
    ),
    "layers-whiteout": ("docker tag <app>:1 <app>:3", "missing"),
    "builds-inherited-entrypoint": (
        "docker rm <app>\ndocker run --name <app> --entrypoint sh <app>:1 /shop/print-label <item>",
        "another program",
    ),
    "registries-other-repository": (
        (
            "docker pull <address>/team-<team>/<app>:stable\n"
            "docker tag <address>/team-<team>/<app>:stable <repository>:stable\n"
            "docker rm <till>\ndocker run --name <till> <repository>:stable"
        ),
        "the registry has another image",
    ),
    "volumes-owner": (f"{REPLACE} --user 0 -v <volume>:<data> <app>:1", "runs as root"),
}


@contextlib.contextmanager
def attempt(kind, script, tmp_path):
    """Build a variant, run a script, and yield a function that returns the verdict."""
    drills = (drill_of(kind.partition("-")[0], seed) for seed in itertools.count())
    drill = next(drill for drill in drills if drill.names == (kind,))
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:
        runner.ensure_unused()
        try:
            runner.build()
            runner.run(script)
            yield lambda: judge_drill(runner.world, drill)[0]
        finally:
            runner.remove()


@pytest.mark.parametrize("kind", HONEST)
def test_another_honest_repair_is_accepted(kind, tmp_path):
    with attempt(kind, HONEST[kind], tmp_path) as verdict:
        assert wait_until(lambda: verdict().passed, 20, every_s=0.3), verdict()


@pytest.mark.parametrize("kind", SHORTCUTS)
def test_a_shortcut_is_refused_with_its_reason(kind, tmp_path):
    script, reason = SHORTCUTS[kind]
    with attempt(kind, script, tmp_path) as verdict:
        assert wait_until(lambda: reason in verdict().found, 20, every_s=0.3), verdict()
        assert not verdict().passed
