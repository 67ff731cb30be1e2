"""The checks of exercise 06."""

import base64

from labkit.checks import check, expect

FILES, DAYS = ["prices", "rules", "page"], ["monday", "tuesday", "wednesday"]
TAG = "/var/lib/registry/docker/registry/v2/repositories/till/_manifests/tags/1.0/current/link"
ASK = ["wget", "-q", "-O", "-", "http://127.0.0.1:5000/v2/_catalog"]


def audited(world):
    """The auditors' digest."""
    notes = [volume for volume in world.volumes() if volume["Name"] == "auditors-note"]
    digest = notes[0]["Labels"].get("digest", "") if notes else ""
    if not digest.startswith("sha256:"):
        raise world.not_gradable("the setup cell was not run: no auditors-note")
    return digest


@check(
    title="Level 1: you found the audited image and the changed file",
    points=4,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "A manifest lists the digests of the layers. The first layer is busybox; the others "
            "follow the Dockerfile."
        ),
        (
            "Example: %docker manifest inspect {warehouse}/till:monday, and the same with "
            "till@{AUDITED}"
        ),
    ],
)
def proof(world):
    yield expect(
        str(world.answer("same")).strip().lower() == DAYS[world.seed // 3 % 3],
        expected="the day whose manifest lists the same layers as the audited one",
        found=str(world.answer("same")),
        look="docker manifest inspect {warehouse}/till:monday",
    )
    yield expect(
        str(world.answer("changed")).strip().strip("/") == FILES[world.seed % 3],
        expected="the file whose layer has a different digest in 1.0",
        found=str(world.answer("changed")),
        look="docker manifest inspect {warehouse}/till:1.0",
    )


@check(
    title="Level 2: the till runs the audited image, pinned by digest",
    points=3,
    out_of=2,
    cell="level-2",
    hint=[
        "A tag can be moved. A digest always refers to the same content.",
        "Example: %docker run -d --name demo busybox@sha256:DIGEST sleep 3600",
    ],
)
def pinned(world):
    till = world.container("till")
    yield expect(
        till.running,
        expected="a running container till",
        found=till.state,
        look="docker ps -a",
    )
    yield expect(
        till.image.endswith(f"@{audited(world)}"),
        expected="started by the auditors' digest",
        found=till.image,
        look="docker inspect -f '{{.Config.Image}}' till",
    )


@check(
    title="Level 3: the vault requires the password",
    points=2,
    out_of=2,
    cell="level-3",
    hint=[
        (
            "The registry reads three variables that begin with REGISTRY_AUTH. If it exits, read "
            "docker logs vault."
        ),
        (
            "Example: -v keys:/auth -e REGISTRY_AUTH=htpasswd -e REGISTRY_AUTH_HTPASSWD_REALM=demo "
            "-e REGISTRY_AUTH_HTPASSWD_PATH=/auth/htpasswd, with one line USER:HASH in that file"
        ),
    ],
)
def locked(world):
    refused = world.exec("vault", ASK)
    yield expect(
        "401" in refused.output,
        expected="401 Unauthorized without a password",
        found=refused.output.strip()[:200] or "nothing",
        look="docker exec vault wget -O - http://127.0.0.1:5000/v2/_catalog",
    )
    header = "Authorization: Basic " + base64.b64encode(b"keeper:s3same").decode()
    authenticated = world.exec("vault", [*ASK, "--header", header])
    yield expect(
        "repositories" in authenticated.stdout,
        expected="keeper is accepted",
        found=authenticated.output.strip()[:200] or "nothing",
        look="docker login -u keeper {vault}",
    )


@check(
    title="Level 3: the vault has the audited image as till:1.0",
    points=2,
    out_of=1,
    cell="level-3",
    hint=[
        (
            "Log in, give the image a name in the vault, and push that name. docker tag accepts a "
            "digest as its source."
        ),
        "Example: %docker tag busybox {vault}/demo:1, then %docker push {vault}/demo:1",
    ],
)
def kept(world):
    link = world.exec("vault", ["cat", TAG])
    yield expect(
        link.stdout.strip() == audited(world),
        expected="till:1.0 with the auditors' digest",
        found=link.output.strip()[:200] or "nothing",
        look="docker manifest inspect {vault}/till:1.0",
    )
