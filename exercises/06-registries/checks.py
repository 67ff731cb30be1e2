"""The checks of exercise 06."""

import base64
import re
from collections.abc import Iterator

from labkit.checks import ExecResult, Missing, Verdict, World, check, expect, recording
from labkit import incidents as incident

KEEPER = "keeper:s3same"
MANIFESTS = (
    "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, "
    "application/vnd.docker.distribution.manifest.list.v2+json, "
    "application/vnd.docker.distribution.manifest.v2+json"
)


def noted(world: World, label: str) -> str:
    """Return a digest that the setup cell has recorded."""
    for volume in world.volumes(name="auditors-note", label=label):
        return str(volume["Labels"][label])
    raise Missing("the volume auditors-note", found="the setup cell has not run")


def request(world: World, registry: str, path: str, credentials: str = KEEPER) -> ExecResult:
    """Send a GET to a registry's published ports from inside it. The headers are in `stderr`."""
    ports = world.inspect(registry)["NetworkSettings"]["Ports"] or {}
    token = base64.b64encode(credentials.encode()).decode()
    headers = ["--header", f"Authorization: Basic {token}", "--header", f"Accept: {MANIFESTS}"]
    for port in (name.partition("/")[0] for name, bindings in ports.items() if bindings):
        url = f"http://127.0.0.1:{port}/v2/{path}"
        result = world.exec(registry, ["wget", "-T", "5", "-SqO-", *headers, url])
        if "HTTP/1" in result.stderr:
            return result
    raise Missing(
        f"{registry} answers on a published port", found="it does not", look="docker ps -a"
    )


def expect_stored(world: World, registry: str, repository: str, digest: str) -> Verdict:
    with recording():
        headers = request(world, registry, f"{repository}/manifests/1.0").stderr
    stored = re.search(r"(?i)Docker-Content-Digest: (\S+)", headers)
    problem = "keeper is refused" if " 401" in headers else "no such tag"
    return expect(
        stored and stored[1] == digest,
        expected=f"{repository}:1.0 in {registry} is {digest}",
        found=stored[1] if stored else problem,
    )


def expect_pinned_run(world: World, audited: str) -> Verdict:
    till = world.container("till")
    image = world.image(till.details["Image"])
    by_id = re.fullmatch(r"(sha256:)?([0-9a-f]+)", till.image)
    has_id = by_id and image["Id"].startswith(f"sha256:{by_id[2]}")
    is_audited = any(name.endswith(audited) for name in [image["Id"], *image["RepoDigests"]])
    return expect(
        till.image.endswith(f"@{audited}") or (has_id and is_audited),
        expected="till names the audited image in a way that no tag can change",
        found=till.image,
    ) and expect(till.state != "created", expected="till has run", found="it was only created")


def is_admitted(world: World, credentials: str) -> bool:
    return request(world, "vault", "", credentials).exit_code == 0


def other_users(world: World) -> list[str]:
    """Return the users in the vault's password file, apart from keeper."""
    with recording():
        lines = world.exec("vault", ["sh", "-c", 'cat "$REGISTRY_AUTH_HTPASSWD_PATH"']).stdout
    return [user for user in re.findall(r"(?m)^([^#:\s]+):\$2", lines) if user != "keeper"]


@check(
    title="Level 1: the tag is restored, the evidence is kept, and the till is pinned",
    level=1,
    points=3,
    out_of=3,
    cell="level-2-repair",
    hint=[
        "`docker tag` needs an image on your host. Which image must you save first?",
        "An image that has lost its tag can still be pulled by its digest.",
    ],
)
def repaired(world: World) -> Iterator[Verdict]:
    audited = noted(world, "digest")
    yield expect_stored(world, "warehouse", "till", audited)
    yield expect_stored(world, "warehouse", "evidence/till", noted(world, "suspect"))
    yield expect_pinned_run(world, audited)


@check(
    title="Level 2: the vault admits only keeper",
    level=2,
    points=2,
    cell="level-3-vault",
    hint=[
        "The registry reads three variables that begin with REGISTRY_AUTH.",
        "Each line of the password file is one account.",
    ],
)
def locked(world: World) -> Verdict:
    admits_keeper = expect(
        is_admitted(world, KEEPER),
        expected="keeper is admitted",
        found="keeper is refused",
        look="docker logs vault",
    )
    refuses_leak = expect(
        not is_admitted(world, "contractor:hunter2"),
        expected="the leaked password is refused",
        found="it is accepted",
    )
    others = other_users(world)
    has_no_other = expect(not others, expected="no other user", found=", ".join(others))
    return admits_keeper and refuses_leak and has_no_other


@check(
    title="Level 2: the vault has the audited image as till:1.0",
    level=2,
    points=1,
    cell="level-3-push",
    hint=["Log in first.", "An image's name decides which registry it is pushed to."],
)
def pushed(world: World) -> Verdict:
    return expect_stored(world, "vault", "till", noted(world, "digest"))


@check(
    title="Level 3: the tills get the approved release",
    level=3,
    points=3.5,
    cell="incident-repair",
    hint=incident.hints("registries"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "registries")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("registries", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "registries")
