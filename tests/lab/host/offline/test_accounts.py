"""Dockerfiles make their users with whatever the base image has: each stand-in has it too."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.lab.conftest import Lab

pytestmark = pytest.mark.slow

MAKE_APP = {
    "alpine": "addgroup -S app && adduser -S -G app app",
    "busybox": "addgroup -g 2000 app && adduser -D -u 2000 -G app -h /var/app app",
    "debian": "groupadd -r app && useradd -r -m -g app app",
    "ubuntu:22.04": "addgroup --system app && adduser --system --ingroup app --home /home/app app",
}


@pytest.fixture(autouse=True)
def stand_ins(lab: Lab) -> None:
    args = ("image", "inspect", "-f", '{{index .Config.Labels "org.labkit.stand-in"}}')
    for image in MAKE_APP:
        lab.ok("pull", "-q", image)
        if lab.ok(*args, image).strip() != "true":
            pytest.skip(f"{image} comes from a registry here")


@pytest.mark.parametrize("image", MAKE_APP)
def test_a_dockerfile_makes_its_own_user_and_runs_as_it(
    lab: Lab, tmp_path: Path, image: str
) -> None:
    (tmp_path / "Dockerfile").write_text(
        f"FROM {image}\nRUN {MAKE_APP[image]}\nUSER app\nRUN touch ~/here\nCMD id -un && id -gn\n"
    )
    lab.ok("build", "-q", "-t", "with-app", str(tmp_path))
    assert lab.ok("run", "--rm", "with-app") == "app\napp\n"
    assert lab.ok("run", "--rm", "-u", "0", "with-app", "su", "-s", "/bin/sh", "app", "-c",
                  "id -un") == "app\n"  # fmt: skip


def test_any_user_may_ping_in_alpine(lab: Lab) -> None:
    for user in ("0", "1000"):
        output = lab.ok("run", "--rm", "-u", user, "alpine", "sh", "-c", "ping -c 1 127.0.0.1")
        assert "1 packets received" in output


def script(lab: Lab, image: str, text: str) -> tuple[list[str], list[str]]:
    result = lab.docker("run", "-i", "--rm", image, "sh", given=text)
    return result.stdout.splitlines(), result.stderr.splitlines()


def test_adduser_and_addgroup_give_busyboxs_error_messages(lab: Lab) -> None:
    output, refused = script(
        lab, "alpine",
        "adduser -D ada\nadduser -D ada\nadduser -D -G none bob\nadduser -D -u 1000 bob\n"
        "adduser -D 'a b'\naddgroup ada none\nsu ada -c 'adduser -D eve'\ntail -n 1 /etc/passwd\n",
    )  # fmt: skip
    assert output == ["ada:x:1000:1000::/home/ada:/bin/sh"]
    assert refused == [
        "adduser: user 'ada' in use",
        "adduser: unknown group none",
        "adduser: uid '1000' in use",
        "adduser: illegal name",
        "addgroup: unknown group none",
        "adduser: permission denied (are you root?)",
    ]


def test_accounts_that_are_removed_leave_nothing(lab: Lab) -> None:
    for image in ("alpine", "busybox"):
        before = "cat /etc/passwd /etc/group /etc/shadow | sort >/before\n"
        after = "cat /etc/passwd /etc/group /etc/shadow | sort | diff /before - && ls /home\n"
        commands = "adduser -D ada; addgroup team; adduser ada team; id -Gn ada\n"
        gone = "deluser --remove-home ada; delgroup team\n"
        assert script(lab, image, before + commands + gone + after) == (["ada team"], [])


def test_small_commands_that_busybox_may_lack_are_there(lab: Lab) -> None:
    output, refused = script(
        lab, "alpine",
        "A=1 printenv A; printenv NONE; echo $?; sleep 99 & pgrep -l sleep | cut -d' ' -f2\n"
        "pkill sleep; pgrep sleep; echo $?; echo $(($(nice -n 5 nice) - $(nice)))\n"
        "nohup echo on; mountpoint /proc\n",
    )  # fmt: skip
    assert output == ["1", "1", "sleep", "1", "5", "on", "/proc is a mountpoint"]
    assert refused == []
