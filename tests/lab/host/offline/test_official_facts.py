"""Every stand-in is compared with the table of its official image's facts."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.host.offline.official import FACTS
from tests.lab.conftest import Lab, private_lab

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
    facts = FACTS[image]
    lacks = [*(facts.lacks or {}), *facts.without.split()]
    labels = json.loads(facts_lab.ok("inspect", "-f", "{{json .Config.Labels}}", image))
    # What neither this machine nor its apt has; the pull has named it.
    here = set(facts.programs.split()) - set(labels.get(f"{STAND_IN_LABEL}.lacks", "").split())
    # Prints a line for each thing that is not as the table says.
    script = "\n".join(
        [
            *(f"command -v {name} >/dev/null || echo no {name}" for name in sorted(here)),
            *(f"command -v {name} >/dev/null && echo has {name}" for name in lacks),
            *(
                f"ls -d {location} >/dev/null || echo no {location}"
                for location in facts.places.split()
            ),
            *(
                f"[ $(id -u {name}):$(id -g {name}) = {uid}:{gid} ] || echo {name} is not {uid}"
                for name, uid, gid in (word.split(":") for word in facts.accounts.split())
            ),
            *(f'[ -n "${name}" ] || echo no ${name}' for name in facts.variables.split()),
            ":",
        ]
    )
    shell = ("run", "--rm", "--entrypoint", "sh", image, "-c", script)
    assert facts_lab.ok(*shell, timeout_s=120) == ""
    config = json.loads(facts_lab.ok("inspect", "-f", "{{json .Config}}", image))
    command = [*(config.get("Entrypoint") or []), *(config.get("Cmd") or [])]
    assert " ".join(command) == facts.command
    assert " ".join(config.get("ExposedPorts") or {}) == facts.ports
    assert " ".join(config.get("Volumes") or {}) == facts.volumes
    assert (config.get("StopSignal") or "") == facts.stop_signal
    if facts.folder:
        assert config["WorkingDir"] == facts.folder
