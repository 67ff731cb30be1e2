"""Every stand-in is compared with the table of its official image's facts."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from labkit.host.offline.catalog import STAND_IN_LABEL
from labkit.host.offline.official import FACTS

from .conftest import Lab, private_lab

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def facts_lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


def pull(lab: Lab, image: str) -> None:
    pulled = lab.docker("pull", "-q", image, timeout_s=300)
    if "cannot be downloaded" in pulled.stderr:
        pytest.skip(pulled.stderr.strip())
    assert pulled.returncode == 0, pulled.stderr


@pytest.mark.parametrize("image", FACTS)
def test_a_stand_in_matches_the_facts_of_the_official_image(facts_lab: Lab, image: str) -> None:
    pull(facts_lab, image)
    expected = FACTS[image]
    lacks = [*(expected.lacks or {}), *expected.without.split()]
    labels = json.loads(facts_lab.ok("inspect", "-f", "{{json .Config.Labels}}", image))
    # What neither this machine nor its apt has; the pull has named it.
    here = set(expected.programs.split()) - set(labels.get(f"{STAND_IN_LABEL}.lacks", "").split())
    # Prints a line for each thing that is not as the table says.
    script = "\n".join(
        [
            *(f"command -v {name} >/dev/null || echo no {name}" for name in sorted(here)),
            *(f"command -v {name} >/dev/null && echo has {name}" for name in lacks),
            *(
                f"ls -d {location} >/dev/null || echo no {location}"
                for location in expected.places.split()
            ),
            *(
                f"[ $(id -u {name}):$(id -g {name}) = {uid}:{gid} ] || echo {name} is not {uid}"
                for name, uid, gid in (word.split(":") for word in expected.accounts.split())
            ),
            *(f'[ -n "${name}" ] || echo no ${name}' for name in expected.variables.split()),
            ":",
        ]
    )
    shell = ("run", "--rm", "--entrypoint", "sh", image, "-c", script)
    assert facts_lab.ok(*shell, timeout_s=120) == ""
    config = json.loads(facts_lab.ok("inspect", "-f", "{{json .Config}}", image))
    command = [*(config.get("Entrypoint") or []), *(config.get("Cmd") or [])]
    assert " ".join(command) == expected.command
    assert " ".join(config.get("ExposedPorts") or {}) == expected.ports
    assert " ".join(config.get("Volumes") or {}) == expected.volumes
    assert (config.get("StopSignal") or "") == expected.stop_signal
    if expected.folder:
        assert config["WorkingDir"] == expected.folder


@pytest.mark.parametrize("target", ["/var/lib/postgresql", "/var/lib/postgresql/data"])
def test_postgres_18_keeps_its_database_in_the_volume(facts_lab: Lab, target: str) -> None:
    pull(facts_lab, "postgres:18")
    volume = facts_lab.ok("volume", "create").strip()
    run = ("run", "--rm", "-e", "POSTGRES_PASSWORD=x", "-v", f"{volume}:{target}", "postgres:18")
    # With -C, the server prints a setting and exits.
    assert "init process complete" in facts_lab.ok(*run, "-C", "port", timeout_s=120)
    again = facts_lab.docker(*run, "-C", "port")
    assert "Skipping initialization" in again.stdout
    assert ("official image refuses" in again.stderr) == target.endswith("/data")
