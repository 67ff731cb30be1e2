"""The incident of exercise 06: an approved release does not reach the tills."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import draw_numbers
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant, fill

_STORE = "/var/lib/registry/docker/registry/v2"
# The student's commands name the port, so it is drawn from the seed and cannot be any free one.
# The range is wide, because students may share a server, and ends below the ephemeral ports.
_PORTS = range(10_300, 32_768)
_DOCKERFILE = """\
FROM busybox
ARG NOTE
ENV NOTE=$NOTE
CMD ["printenv", "NOTE"]
"""
_OLD = "release <old_release>, built by job <old_job>"
_APPROVED = "release <release>, built by job <job>"
_TRIAL = "an untested trial, built by job <trial_job>"
_STABLE = "<repository>:stable"
_START_TILL = f"docker run --name <till> {_STABLE}"
_RENEW_TILL = f"docker rm <till>\ndocker run --name <till> --pull always {_STABLE}"
_ASK = "docker exec <registry> wget -qO- http://127.0.0.1:5000/v2"
_QUESTION = "Which job built the approved release? Give its number."


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    names = ("job", "old_job", "trial_job", "build", "old_build", "trial_build", "team")
    address, minor = f"localhost:{random.choice(_PORTS)}", random.randrange(2, 30)
    return draw_numbers(*names)(random, values) | {
        "registry": f"{values['app']}-registry",
        "till": f"{values['app']}-till",
        "address": address,
        "registry_port": address.partition(":")[2],
        "repository": f"{address}/{values['app']}",
        "release": f"3.{minor}",
        "old_release": f"3.{minor - 1}",
    }


def _build(note: str, reference: str) -> str:
    return f"docker build -q --provenance=false --build-arg 'NOTE={note}' -t {reference} ."


def _publish(note: str, reference: str) -> str:
    """Return the script that pushes an image as another machine would: it leaves none here."""
    return f"{_build(note, reference)}\ndocker push -q {reference}\ndocker rmi {reference}"


def _promote(reference: str) -> str:
    return f"docker tag {reference} {_STABLE}\ndocker push -q {_STABLE}\n{_RENEW_TILL}"


def _stored_config(app: App, tag: str) -> str:
    """Return the configuration of the image that has a tag in the registry, or ""."""

    def read(path: str) -> str:
        with recording():  # the registry's files would tell the learner nothing
            return app.world.exec(app["registry"], ["cat", f"{_STORE}/{path}"]).stdout

    def blob(digest: str) -> str:
        value = digest.removeprefix("sha256:")
        return read(f"blobs/sha256/{value[:2]}/{value}/data")

    digest = read(f"repositories/{app['app']}/_manifests/tags/{tag}/current/link")
    manifest = json.loads(blob(digest) or "{}")
    return blob(manifest.get("config", {}).get("digest", ""))


def _judge_release(app: App) -> Iterator[Verdict]:
    note = f"release {app['release']}, built by job {app['job']}"
    till = app.world.container(app["till"])
    # The till comes first, so that no verdict says whether the registry is right.
    yield expect(
        app.world.logs(till.name).strip() == note,
        expected="release <release>",
        found="<till> has printed something else",
    )
    yield expect(
        till.image.startswith(app["repository"]),
        expected="an image from the registry",
        found=till.image,
    )
    yield expect(
        note in _stored_config(app, "stable"),
        expected="release <release> for every other till too",
        found="the registry has another image under that tag",
    )


def _judge_history(app: App) -> Verdict:
    return expect(
        app["old_job"] in _stored_config(app, f"build-{app['old_build']}"),
        expected="the earlier release under its own tag",
        found="it is gone",
    )


def _build_steps(config: str) -> list[str]:
    return [step.get("created_by", "") for step in json.loads(config or "{}").get("history", ())]


def _judge_provenance(app: App) -> Iterator[Verdict]:
    approved, earlier = (fill(note, app.values) for note in (_APPROVED, _OLD))
    till = app.world.container(app["till"])
    image = app.world.image(till.details["Image"])
    yield expect(
        f"NOTE={approved}" in (image["Config"].get("Env") or ())
        and till.command == ["printenv", "NOTE"],
        expected="",
        found="<till> has run something else",
    )
    # The pipeline builds every release with the same steps, which an image's history records.
    steps = _build_steps(_stored_config(app, f"build-{app['old_build']}"))
    yield expect(
        _build_steps(_stored_config(app, "stable"))
        == [step.replace(earlier, approved) for step in steps],
        expected="",
        found="the registry has another image under that tag",
    )


_DELIVERED = Goal(
    "A container <till> has run release <release> from the registry, where it has the tag `stable`",
    "",
    _judge_release,
)
_HISTORY = Goal("The registry still has the earlier release", "", _judge_history)
_AS_APPROVED = Goal(
    "That release is the very image that was approved, and <till> has run it as it is",
    "",
    _judge_provenance,
    added_after="0.8.0",
)

_OWN_TAG = "<repository>:build-<build>"
_OTHER_REPOSITORY = "<address>/team-<team>/<app>:stable"
_LOCAL_NAME = "<app>:build-<build>"

_VARIANTS = (
    Variant(
        "registries-overwritten-tag",
        breaks=_DELIVERED,
        cause="A trial was pushed under the tag `stable`. The approved image was still in the "
        "registry, under the tag of its build.",
        hint="A tag can be moved. Which other tags does the repository have, and what is in them?",
        report="The tills had the new release for a day. Since this morning they act strangely.",
        after=f"{_publish(_APPROVED, _OWN_TAG)}\n{_publish(_TRIAL, _STABLE)}\n"
        f"{_publish(_TRIAL, '<repository>:build-<trial_build>')}\n{_START_TILL}",
        diagnose=f"docker logs <till>\n{_ASK}/<app>/tags/list",
        shows="untested trial",
        evidence=Evidence(_QUESTION, "<job>", f"docker run --rm -q {_OWN_TAG}"),
        repair=f"docker pull -q {_OWN_TAG}\n{_promote(_OWN_TAG)}",
    ),
    Variant(
        "registries-local-copy",
        breaks=_DELIVERED,
        cause="The registry was right. This host had an older image under the same tag, and "
        "`docker run` does not ask the registry when it has one.",
        hint="Does the tag mean the same image on this host as in the registry?",
        report="The other branches have the new release. Ours has not, although we created its "
        "container again.",
        after=f"{_publish(_APPROVED, _STABLE)}\n{_build(_OLD, _STABLE)}\n{_START_TILL}",
        diagnose=f"docker logs <till>\ndocker run --rm -q --pull always {_STABLE}",
        shows="release <old_release>",
        evidence=Evidence(_QUESTION, "<job>", f"docker run --rm -q --pull always {_STABLE}"),
        repair=_RENEW_TILL,
    ),
    Variant(
        "registries-other-repository",
        breaks=_DELIVERED,
        cause="The release was pushed to another repository. A push creates any repository that "
        "the image's name asks for.",
        hint="The push went somewhere. Which repositories does the registry have?",
        report="The pipeline says that it has pushed the new release, but no till has got it.",
        after=f"{_publish(_OLD, _STABLE)}\n{_publish(_APPROVED, _OTHER_REPOSITORY)}\n{_START_TILL}",
        diagnose=f"docker logs <till>\n{_ASK}/_catalog",
        shows="team-",
        evidence=Evidence(_QUESTION, "<job>", f"docker run --rm -q {_OTHER_REPOSITORY}"),
        repair=f"docker pull -q {_OTHER_REPOSITORY}\n{_promote(_OTHER_REPOSITORY)}",
    ),
    Variant(
        "registries-never-pushed",
        breaks=_DELIVERED,
        cause="The release was built under a name without the registry's address, and never left "
        "this host.",
        hint="The registry has no trace of it. Where is an image before it is pushed?",
        report="A colleague made the new release by hand, and says that it is finished. No till "
        "has got it.",
        after=f"{_publish(_OLD, _STABLE)}\n{_build(_APPROVED, _LOCAL_NAME)}\n"
        f"{_build(_TRIAL, '<app>:build-<trial_build>')}\n{_START_TILL}",
        diagnose=f"{_ASK}/<app>/tags/list\ndocker images <app>",
        shows="build-<build>",
        evidence=Evidence(_QUESTION, "<job>", f"docker run --rm {_LOCAL_NAME}"),
        repair=_promote(_LOCAL_NAME),
    ),
)

INCIDENTS = (
    Incident(
        "registries",
        Scene(
            platform="docker",
            description=f"A shop's tills run {_STABLE}, from the registry `<registry>`. `<till>` "
            "is the one on this host. Each image prints its release, and release <release> has "
            "been approved.",
            files={"Dockerfile": _DOCKERFILE},
            prepare="docker run -d --name <registry> -p 127.0.0.1:<registry_port>:5000 registry:3\n"
            "docker exec <registry> sh -c 'for _ in $(seq 300); do "
            "wget -qO- http://127.0.0.1:5000/v2/ && break; sleep 0.1; done'\n"
            + _publish(_OLD, "<repository>:build-<old_build>"),
            first_hint="Find out what is where: `docker logs <till>`, `docker images`, and the "
            "registry's lists, with `!curl <address>/v2/_catalog` and "
            "`!curl <address>/v2/<app>/tags/list`.",
            goals=(_DELIVERED, _HISTORY, _AS_APPROVED),
            loss=loss_of({"the approved release": _APPROVED, "the earlier release": _OLD}),
            variants=_VARIANTS,
            draw=_draw,
        ),
        chapter="06",
        topic="images",
    ),
)
