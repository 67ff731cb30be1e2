"""The requirements, waits and outcomes of chapter 06, and the answers that test them."""

import json
import re
import tarfile
from pathlib import Path
from typing import Any

from labkit.checks import Attempt, Chapter, Verdict, Wait, dig, expect, expect_equal, expect_in

chapter = Chapter()
chapter.retire("58727284")
chapter.retire("2a585143 59e20682 9d2b54f5 a5331fdc d1a383e0")
chapter.retire("9e541bdf a712e523")
chapter.retire("0f921e17 d74b610c")

MANIFEST_TYPES = (
    "application/vnd.oci.image.manifest.v1+json, "
    "application/vnd.docker.distribution.manifest.v2+json"
)
FOR_REGISTRY = Wait(
    "the registry to answer",
    "curl -s {registry}/v2/_catalog",
    until="repositories",
    container="registry",
)


def bundled_tags() -> list[str] | None:
    """Return the tags in bundle.tar, or None if it is no archive of images."""
    try:
        with tarfile.open("bundle.tar") as archive:
            manifest = archive.extractfile("manifest.json")
            images = json.load(manifest) if manifest else []
    except (OSError, tarfile.TarError, KeyError):
        return None
    return [tag for image in images for tag in image["RepoTags"] or ()]


def ask_registry(world: Attempt, server: str, path: str) -> Any:
    """Return a JSON response of the registry whose address is in the variable `server`."""
    options = f"-sS -m 10 --noproxy '*' -u 'student:open sesame' -H 'Accept: {MANIFEST_TYPES}'"
    return json.loads(world.read(f"curl {options} {world.variables[server]}/v2/{path}"))


def image_in(world: Attempt, server: str, repository: str, reference: str) -> str:
    manifest = ask_registry(world, server, f"{repository}/manifests/{reference}")
    return str(dig(manifest, "config", "digest", default="no image"))[:19]


# -- Part 06.1 ------------------------------------------------------------------------------------


# Compared with the archive of version 1, the archive of version 2 is …
step = chapter.step("archive sizes")


@step.outcome
def _(world: Attempt) -> str | None:
    first, second = map(int, re.findall(r"(\d+) web-\d.tar", world.output))
    if second > 0.9 * first:
        return "about as large"
    return "a few bytes" if second < 0.1 * first else None


# We tag version 1 as `web:stable`, and then version 2 as well. What does `docker run …
step = chapter.step("moved tag")


@step.outcome
def _(world: Attempt) -> str | None:
    return world.output.strip()


step = chapter.step(
    "Task 06.1",
    hint="See `%docker save --help`: one option names the file, and several images may follow.",
    mistakes={
        "export": (
            "`docker export` writes a container's filesystem, without layers or tags. Images "
            "need `docker save`."
        )
    },
    undo=["rm -f bundle.tar"],
    right=["%docker image save busybox:latest web:2 > bundle.tar"],
    failing=["%docker export -o bundle.tar web:2"],
)


@step.check(
    title="`bundle.tar` is an archive of images", wrong=["%docker save -o images.tar web:2 busybox"]
)
def is_archive(world: Attempt) -> Verdict:
    found = "another kind of file" if Path("bundle.tar").exists() else "no such file"
    return expect(
        bundled_tags() is not None,
        expected="an archive with manifest.json",
        found=found,
        hint="`docker save` writes such an archive, and one of its options names the file.",
    )


@step.check(
    title="it contains `web:2`",
    wrong=["%docker save -o bundle.tar web:2\n%docker save -o bundle.tar busybox"],
)
def has_web(world: Attempt) -> Verdict:
    return expect_in(
        "web:2",
        bundled_tags(),
        hint="Name both images in one command. A second `save` overwrites the archive.",
    )


@step.check(title="it contains `busybox`", wrong=["%docker save -o bundle.tar web:2"])
def has_busybox(world: Attempt) -> Verdict:
    return expect_in(
        "busybox",
        [tag.partition(":")[0] for tag in bundled_tags() or ()],
        hint="Name both images in one command. The layers of `busybox` are part of `web:2`, "
        "but its name and configuration are not.",
    )


# -- Part 06.2 ------------------------------------------------------------------------------------


# Gap: %docker run -d -p ____ --name registry registry:3
step = chapter.step(
    "start registry",
    hint="The notebook replaces `{port}` with the value of the variable.",
    mistakes={"^port": "Write `{port}` with braces, so that the notebook inserts its value."},
    right=["127.0.0.1:{port}:5000/tcp"],
    failing=["port:5000"],
)


@step.check(
    title="the registry's port 5000 is published on the free port", wrong=["{port}:80", "5000"]
)
def publishes_port(world: Attempt) -> Verdict:
    published = world.read("docker port registry")
    port = world.variables["port"]
    return expect(
        re.search(rf"(?m)^5000/tcp .*:{port}$", published),
        expected=f"5000/tcp -> 0.0.0.0:{port}",
        found=published or "no published port",
        hint="The host's port, `{port}`, comes before the colon. The port on which the "
        "registry listens comes after it.",
    )


# !curl -sS {registry}/v2/_catalog
chapter.step("catalog", waits=[FOR_REGISTRY])


# Version 2 also has three layers. How many does `docker push` upload?
step = chapter.step("second push")


@step.outcome
def _(world: Attempt) -> str | None:
    return {1: "one", 2: "two", 3: "three"}.get(world.output.count(": Pushed"))


# The script reported no error, but the registry has no `web:3`. What is your guess?
step = chapter.step(
    "find the cause",
    hint="Try the table's commands one by one. The repository is `web`.",
    mistakes={
        "_catalog": "The script has created no other repository. Test another guess.",
        "docker images": "This host's images do not tell you what the registry has.",
    },
    right=["%docker exec registry wget -qO- http://127.0.0.1:5000/v2/web/tags/list"],
)


@step.check(
    title="the output shows the cause", wrong=["!curl -sS {registry}/v2/_catalog", "%docker images"]
)
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        '"latest"' in world.output,
        expected="evidence for one of the guesses",
        found="nothing that decides",
        hint="Ask the registry for the tags of `web`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "it was pushed under another tag" if '"latest"' in world.output else None


step = chapter.step(
    "Task 06.2",
    hint="First give the image its new reference with `docker tag`, then upload that reference.",
    mistakes={
        r"\sshop:stable": (
            "A reference without a registry address means Docker Hub. Begin it with `{registry}/`."
        ),
        r"(?s)\A(?!.*tag)": (
            "You can only push a reference that exists locally. Create it with `docker tag`."
        ),
    },
    undo=[
        (
            "docker exec registry rm -rf "
            "/var/lib/registry/docker/registry/v2/repositories/shop/_manifests/tags"
        )
    ],
    right=[
        (
            "%docker image tag web:2 localhost:{port}/shop:stable && docker push -q "
            "localhost:{port}/shop:stable"
        )
    ],
    failing=["%docker push {registry}/shop:stable"],
)


@step.check(
    title="the registry has `shop:stable`",
    wrong=["%docker tag {registry}/web:2 {registry}/shop:stable"],
)
def registry_has_tag(world: Attempt) -> Verdict:
    tags = ask_registry(world, "registry", "shop/tags/list").get("tags") or []
    return expect_in(
        "stable",
        tags,
        hint="`docker tag` only adds a local name. The registry gets the image when you push "
        "that name.",
    )


@step.check(
    title="it is version 2",
    wrong=["%docker tag web:1 {registry}/shop:stable\n%docker push {registry}/shop:stable"],
)
def shop_is_version_2(world: Attempt) -> Verdict:
    return expect_equal(
        image_in(world, "registry", "shop", "stable"),
        image_in(world, "registry", "web", "2"),
        hint="The source of the new tag must be `{registry}/web:2`.",
    )


# -- Part 06.3 ------------------------------------------------------------------------------------


# One server runs `web:1`. A second server runs `web@sha256:…`, with the digest from before the …
step = chapter.step("run by digest")


@step.outcome
def _(world: Attempt) -> str | None:
    by_tag, by_digest = re.findall(r"(?m)^version \d$", world.output)
    return by_digest if by_tag == "version 2" else None


# A new server asks for the pinned reference. What does it get?
step = chapter.step("moved repository", waits=[FOR_REGISTRY.before_line("%docker run")])


@step.outcome
def _(world: Attempt) -> str | None:
    if "version 1" in world.output:
        return "version 1"
    return "an error" if re.search("manifest unknown|not found", world.output) else None


SERVER = "%docker run -q --name server"
COPY = "%docker tag web:1 {registry}/mine:tested\n%docker push -q {registry}/mine:tested"

step = chapter.step(
    "Task 06.3",
    hint="There are two dangers. One is about who controls the repository, and the other about "
    "what a tag promises.",
    mistakes={
        "push.*(pinned|@sha256)": (
            "You cannot push a digest reference: a digest is computed, not chosen. Push a tag."
        )
    },
    undo=[
        (
            "docker exec registry rm -rf "
            "/var/lib/registry/docker/registry/v2/repositories/mine/_manifests"
        )
    ],
    right=[f"{COPY}\n{SERVER} -d --pull always {{registry}}/mine:tested@sha256:{{digest[0]}}"],
    failing=["%docker push {pinned}"],
)


def reference_of_server(world: Attempt) -> str:
    return str(world.inspect("server")["Config"]["Image"])


@step.check(
    title="`server` runs version 1",
    wait_s=3,
    hint="Your host still has version 1, as `{pinned}`.",
    wrong=[f"{SERVER} {{registry}}/legacy:1"],
)
def runs_version_1(world: Attempt) -> Verdict:
    world.container("server")
    return expect_equal(
        world.logs("server").strip(),
        "version 1",
        hint="The publisher's tag `1` was overwritten. Which name still means version 1?",
    )


@step.check(
    title="its image is in your own repository",
    hint="Give version 1 a tag in `{registry}/mine`, push it, and run it from there.",
    wrong=[
        f"{SERVER} {{registry}}/legacy@sha256:{{digest[0]}}",
        f"%docker tag web:1 {{registry}}/mine:1\n{SERVER} {{registry}}/mine:1",
    ],
)
def uses_own_copy(world: Attempt) -> Verdict:
    repository = f"{world.variables['registry']}/mine"
    reference = reference_of_server(world)
    is_own = expect(
        reference.startswith(repository),
        expected=f"an image in {repository}",
        found=reference,
        hint="A new host can pull this reference only for as long as someone else keeps it.",
    )
    return is_own and expect(
        ask_registry(world, "registry", "mine/tags/list").get("tags"),
        expected="an image in the registry",
        found="only a name on this host",
        hint="A new host does not have your local tags.",
    )


@step.check(
    title="no later push can change what its reference means",
    hint="`docker push` prints the image's digest. Write it after `{registry}/mine@`.",
    wrong=[f"{COPY}\n{SERVER} {{registry}}/mine:tested"],
)
def is_pinned(world: Attempt) -> Verdict:
    reference = reference_of_server(world)
    return expect(
        "@sha256:" in reference,
        expected="a reference that depends on the content",
        found=reference,
        hint="Your own tags can be overwritten too.",
    )


# -- Part 06.4 ------------------------------------------------------------------------------------


# %env DOCKER_CONFIG={work}/docker-config
chapter.step(
    "private registry",
    waits=[
        Wait(
            "the registry `vault` to answer",
            "curl -si {vault}/v2/",
            until="Unauthorized",
            container="vault",
        ).before_line("curl")
    ],
)


# In `config.json`, your password is …
step = chapter.step("stored password")


@step.outcome
def _(world: Attempt) -> str | None:
    if "student:open sesame" in world.output:
        return "readable by anyone who can read the file"
    return None


step = chapter.step(
    "Task 06.4",
    hint="You need `docker login`, `tag` and `push`. See `%docker login --help`.",
    mistakes={
        r"(?s)\A(?!.*login)": (
            "You are logged out, so the registry rejects the push. Log in first."
        ),
        r"login(?!.*(vault|registry|localhost|127\.))": (
            "Without a server address, `docker login` contacts Docker Hub. Add `{vault}`."
        ),
    },
    undo=[
        "docker logout {vault}",
        (
            "docker exec vault rm -rf "
            "/var/lib/registry/docker/registry/v2/repositories/web/_manifests/tags/stable"
        ),
    ],
    right=[
        """
        %docker tag web:2 {vault}/web:stable
        %docker login --username student --password "open sesame" {vault}
        %docker push -q {vault}/web:stable
        """
    ],
    failing=["%docker tag {vault}/web:2 {vault}/web:stable\n%docker push {vault}/web:stable"],
)


@step.check(
    title="`vault` has `web:stable`",
    wrong=[
        """
        %docker login -u student --password-stdin {vault} < password
        %docker tag {vault}/web:2 {vault}/web:stable
        """
    ],
)
def vault_has_tag(world: Attempt) -> Verdict:
    tags = ask_registry(world, "vault", "web/tags/list").get("tags") or []
    return expect_in(
        "stable", tags, hint="You need three commands: log in, add the tag, and push it."
    )


@step.check(
    title="it is version 2",
    wrong=[
        """
        %docker login -u student --password-stdin {vault} < password
        %docker tag web:1 {vault}/web:stable
        %docker push {vault}/web:stable
        """
    ],
)
def stable_is_version_2(world: Attempt) -> Verdict:
    return expect_equal(
        image_in(world, "vault", "web", "stable"),
        image_in(world, "vault", "web", "2"),
        hint="The source of the new tag must be `{vault}/web:2`.",
    )
