"""Docker's sentence, and what a beginner may try then."""

from __future__ import annotations

import pytest

from labkit.client.diagnosis.docker_messages import ADVICE, advise
from labkit.commands.advice.remarks import split_folder

NAMES = {
    "containers": ["web", "quotes"],
    "catalog": ["alpine", "busybox"],
    "networks": ["shop", "bridge"],
}


@pytest.mark.parametrize(
    ("message", "advice"),
    [
        ("Error response from daemon: No such container: wbe\n", "did you mean web?"),
        ("Error response from daemon: No such container: zzz\n", "%docker ps -a"),
        (
            "docker: Error response from daemon: pull access denied for apline, repository does\n",
            "did you mean alpine?",
        ),
        ("docker: … cannot pull apline: this machine has no route\n", "did you mean alpine?"),
        (
            'docker: … The container name "/web" is already in use by container "76…".\n',
            "`%docker rm -f web`",
        ),
        (
            "docker: … Bind for 0.0.0.0:8080 failed: port is already allocated\n",
            "`%docker ps --filter publish=8080`",
        ),
        (
            "docker: failed to bind host port for :::8080:[::2]:80/tcp: address already in use\n",
            "no container, holds port 8080",
        ),
        ("docker: … manifest for a.io/web@sha256:7e68 not found\n", "no image with that digest"),
        ("docker: … network shp not found\n", "did you mean shop?"),
        ("Error … network shop has active endpoints (name:…)\n", "network disconnect shop"),
        ("docker: invalid hostPort: 99999999\n", "1 to 65535"),
        ('invalid argument "1x" for "-m, --memory" flag: invalid size: \'1x\'\n', "such as 64m"),
        ("npm error code EAI_AGAIN\nnpm error syscall getaddrinfo\n", "does not reach its index"),
        (
            "Error … parse error on line 3: unknown instruction: echo\n",
            "if echo belongs to the line above",
        ),
        ("no basic auth credentials\n", "%docker login HOST:PORT"),
    ],
)
def test_an_error_message_gets_the_matching_advice(message: str, advice: str) -> None:
    actual = advise(message, lambda kind: NAMES.get(kind, []))
    assert actual is not None
    assert advice in actual


def test_container_output_gets_no_advice() -> None:
    assert advise("ls: No such container: x\n") is None
    assert advise("") is None
    assert advise("something quite different\n") is None


def test_every_piece_of_advice_can_be_filled() -> None:
    import re

    for pattern, advice, kind in ADVICE:
        groups = re.compile(pattern).groups
        for number in range(groups + 1, 5):
            assert f"{{{number}}}" not in advice
        assert ("{near}" in advice) == bool(kind)


def test_an_unquoted_path_with_a_space_is_named():
    folder = "/home/ana/my lab"
    args = ["run", "-v", "/home/ana/my", "lab:/x", "busybox"]
    assert "“/home/ana/my lab”" in split_folder(args, folder)
    assert split_folder(["run", "-v", f"{folder}:/x", "busybox"], folder) is None
    assert split_folder(args, "/home/ana/lab") is None
