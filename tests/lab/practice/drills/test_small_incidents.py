"""An incident accepts another repair than the model's, and none that only hides the symptom."""

import contextlib

import pytest

from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.practice.drills.assignment import judge_drill
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.runner import Runner

from .test_drills import in_lab, lab  # noqa: F401  # fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.slow]

K = "kubectl -n <app>"
UP = "docker compose up -d"
MIGRATE = "docker compose run --rm migrate"
RUN = "docker rm -f <web>\ndocker run -d --name <web>"
LANE = '-v <volume>:/data -e "MESSAGE=lane <lane>"'
HEALTH = "--health-interval 1s --health-cmd"
CASES = {
    "delivery-hosts-entry": (
        """docker exec <web> sh -c 'grep -v depot /etc/hosts > /tmp/h; cat /tmp/h > /etc/hosts'""",
        (
            f"docker network create <app>-alley\ndocker network connect <app>-alley <api>\n"
            f"{RUN} --network <front> --network <app>-alley -e DEPOT_URL=<api>:<api_port> <web>:1"
        ),
    ),
    "window-loopback": (
        (
            f"{RUN} --network <front> --network <back> -p <port> -e PORT=<port> "
            "-e 'MESSAGE=offer <first_order>' <image>"
        ),
        (
            f"{RUN} -p 127.0.0.1::80 -e 'MESSAGE=offer <first_order>' <image>\n"
            "docker network connect <back> <web>"
        ),
    ),
    "settings-profile": (
        "docker exec <web>-1 sh -c 'echo <item> > /www/index.html'",
        f"docker exec <web>-1 rm /www/index.html\n{UP} <api_service>",
    ),
    "routine-started-is-not-ready": (UP, None),
    "checkout-stale-lock": (
        f"{RUN} --restart always --log-opt max-size=1m -e 'MESSAGE=lane <lane>' <image>",
        (
            "docker run --rm -v <volume>:/data busybox sh -c 'rm /data/*.lock'\n"
            f"{RUN} --restart always --log-driver local {LANE} <image>"
        ),
    ),
    "monitoring-old-path": (
        f"{RUN} {HEALTH} true {LANE} <image>",
        f"{RUN} {HEALTH} 'wget --spider -q localhost:<port>' {LANE} <image>",
    ),
    "scheduling-full-quota": (
        f"{K} patch quota budget -p 'spec: {{hard: {{requests.memory: 9Gi}}}}'",
        (
            f"{K} scale deployment <trial> --replicas 0\n"
            f"{K} patch quota budget -p 'spec: {{hard: {{requests.memory: <quota>}}}}'"
        ),
    ),
    "overlay-removed-api": (
        f"{K} create cronjob live-<report> --image <image> --schedule @yearly",
        None,
    ),
    "bookings-emptied-database": (
        f"{MIGRATE} dist/restore /dumps/night-<first_night>\n{MIGRATE}",
        f"docker compose down\n{MIGRATE} cp /dumps/night-<good_night> <data>/bookings\n{UP}",
    ),
    "release-wrong-price": (f"{K} rollout undo deployment/<web>", None),
}
"""A fake repair and then an honest one, by variant. None stands for the model's."""


@pytest.mark.timeout(400)
@pytest.mark.parametrize("kind", CASES)
def test_a_fake_repair_fails_and_an_honest_one_passes(kind, tmp_path):
    fake, honest = CASES[kind]
    drill = Drill(7, (kind,))
    with contextlib.closing(Runner(drill, tmp_path, Selection.from_environment())) as runner:

        def verdict_after(wait_s):
            wait_until(lambda: drill.is_solved(runner.world), wait_s, every_s=0.5)
            [verdict] = judge_drill(runner.world, drill)
            return verdict

        runner.ensure_unused()
        try:
            runner.build()
            runner.run(fake)
            verdict = verdict_after(6)
            print(verdict.expected, "|", verdict.found)
            assert not verdict.passed
            if honest:
                runner.run(honest)
            else:
                runner.repair()
            verdict = verdict_after(30)
            assert verdict.passed, verdict
        finally:
            runner.remove()
        runner.ensure_unused()  # `--again` needs all names back
