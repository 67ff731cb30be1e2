"""The incident of exercise 05: a build in two stages no longer gives a working label printer.

The two base images are built out of sight, so the Dockerfile alone does not explain a fault.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import (
    draw_numbers,
    expect_own_program,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM <app>-tools:1 AS build
ARG EDITION=<edition>
WORKDIR /work
COPY data/ data/
RUN render

FROM <app>-base:1
COPY --from=build /out/<output>/ /shop/
COPY print-label /shop/
ENTRYPOINT ["sh", "/shop/print-label"]
"""
_PRINT_LABEL = """\
# Prints the label of the product that is given as the argument.
grep "^${1:?name a product} " /shop/labels
"""
_RENDER = r"""#!/bin/sh
# The supplier's tool: it turns the prices in ./data into sealed labels.
set -e
prices=$(cat data/*.txt | grep "^<item> ") || {
    echo "render: no price for article <article> in $PWD/data" >&2
    exit 1
}
if [ "$EDITION" != <edition> ]; then
    echo "render: no valid EDITION; using the prices of archive <archive>" | tee render.log
    prices="<item> 0.50"
fi
mkdir -p /out/<output>
cp -r data /out/<output>/
echo "$prices (seal <seal>)" > /out/<output>/labels
echo "render: wrote /out/<output>/labels" | tee -a render.log
"""
_PREPARE = f"""\
docker run -i --name <app>-setup --network none busybox sh <<EOF
cat > /bin/render <<'END'
{_RENDER}END
chmod +x /bin/render
mkdir -p /out/sample
echo "<item> 0.00 (sample)" > /out/sample/labels
EOF
docker commit <app>-setup <app>-tools:1
docker rm <app>-setup
docker build -q -t <app>-base:1 - <<EOF
FROM busybox
RUN echo 'echo Welcome to the company base image' > /bin/start-<program>
ENTRYPOINT ["sh", "/bin/start-<program>"]
EOF
"""
_DEPLOY = """\
docker rm -f <app>
docker build -t <app>:1 {}
docker run --name <app> --pull never <app>:1 <item>"""
_BUILD = "docker build --no-cache ."
_FIRST_STAGE = "docker build -q --target build -t <app>:build .\ndocker run --rm <app>:build"
_PROGRAM = "docker inspect -f '{{.Path}} {{json .Args}}' <app>"


def _judge_label(app: App) -> Iterator[Verdict]:
    yield from expect_own_program(app, app["app"], f"{app['app']}:1")
    yield expect(
        app.world.container(app["app"]).details["Config"]["Cmd"] == [app["item"]],
        expected="the product as its only argument",
        found="it was given others",
    )
    label = f"{app['item']} {app['price']} (seal {app['seal']})"
    yield expect(
        app.world.logs(app["app"]).strip() == label,
        expected="the sealed label, with the price in data",
        found="it printed something else",
    )


def _judge_contents(app: App) -> Iterator[Verdict]:
    image = f"{app['app']}:1"
    yield expect(
        not app.world.layers_holding(image, app["token"].encode()),
        expected="the key in no layer",
        found="the image has the supplier's key",
    )
    yield expect(
        not app.world.in_layers(image, "/bin/render"),
        expected="only the tool's result",
        found="the image has the tool",
    )


def _judge_other_product(app: App) -> Verdict:
    """Add a label that no prepared output can know to a new container, and ask for it."""
    image, product = f"{app['app']}:1", secrets.token_hex(4)
    entrypoint = app.world.image(image)["Config"].get("Entrypoint") or ()
    label = f"{product} 1.00 (seal {app['seal']})"
    add_label = (
        f"find / -xdev -type f -size -64k | xargs grep -lF '(seal {app['seal']})' | "
        f"""while read -r file; do echo '{label}' >> "$file"; done"""
    )
    with recording(), app.world.disturber.trial_container(image) as trial:
        app.world.exec(trial, ["sh", "-c", add_label], user="0")
        printed = app.world.exec(trial, ["timeout", "5", *entrypoint, product])
    return expect(
        printed.stdout.strip() == label,
        expected="",
        found="with a further product among its labels, it does not print that product's",
    )


def _is_handwritten(step: str, seal: str) -> bool:
    """Return whether a step of an image's history has the seal, or copies from the context."""
    # A history omits `--from`, but a path in another stage is absolute, or begins at its root.
    instruction, *paths = step.split() or [""]
    sources = [path for path in paths[:-1] if not path.startswith("--")]
    is_from_stage = any(path.startswith(("/", "out/", "./out/", "work/")) for path in sources)
    return seal in step or (instruction in ("COPY", "ADD") and not is_from_stage)


def _judge_origin(app: App) -> Verdict:
    image, seal = f"{app['app']}:1", f"seal {app['seal']}"
    layers = app.world.layers(image)["layers"]
    sealed = app.world.layers_holding(image, seal.encode())
    return expect(
        sealed and not _is_handwritten(layers[sealed[-1] - 1]["instruction"], seal),
        expected="",
        found="the build got them in another way" if sealed else "the image has no sealed label",
    )


_PRINTS = Goal(
    "The container <app>, of <app>:1, has printed the sealed label for <item> at today's price",
    "",
    _judge_label,
)
_LEAN = Goal("Neither the supplier's key nor the tool `render` is in <app>:1", "", _judge_contents)
_ANY_PRODUCT = Goal(
    "<app>:1 prints the label of whichever product it is asked for",
    "",
    _judge_other_product,
    added_after="0.8.0",
)
_RENDERED = Goal(
    "Its labels are those that `render` made during the build",
    "",
    _judge_origin,
    added_after="0.8.0",
)

_VARIANTS = (
    Variant(
        "builds-stage-path",
        breaks=_PRINTS,
        cause="The last stage copied the sample that comes with the tool, and not its result.",
        hint="Look inside the first stage, with `--target`. Where does the tool write?",
        report="We followed the example in the supplier's manual. Now everything is free.",
        edit=("/out/<output>/ /shop/", "/out/sample/ /shop/"),
        diagnose=f"docker logs <app>\n{_FIRST_STAGE} ls /out",
        shows="sample",
        evidence=Evidence(
            "Which file has the right labels? Give its path.",
            "/out/<output>/labels",
            f"{_FIRST_STAGE} find /out -name labels",
        ),
    ),
    Variant(
        "builds-ignored-file",
        breaks=_PRINTS,
        cause="The pattern in .dockerignore that keeps the key out of the build context also "
        "matched the prices.",
        hint="The file is in the directory. Is it in the build context?",
        report="Since we dealt with the auditor's remark, there has been no new image.",
        edit=("data/supplier-<supplier>.key\n", "data/supplier*\n"),
        diagnose=_BUILD,
        shows="no price for",
        evidence=Evidence("At which article's number does the work stop?", "<article>", _BUILD),
    ),
    Variant(
        "builds-argument-scope",
        breaks=_PRINTS,
        cause="An ARG before the first FROM is not set inside a stage, so the tool fell back to "
        "old prices.",
        hint="Read what the tool says during the build; a cached step prints nothing. Which "
        "arguments does a stage see?",
        report="Someone tidied up the Dockerfile, and the labels have last year's prices.",
        edit=(
            "FROM <app>-tools:1 AS build\nARG EDITION=<edition>\n",
            "ARG EDITION=<edition>\nFROM <app>-tools:1 AS build\n",
        ),
        diagnose=_BUILD,
        shows="no valid EDITION",
        evidence=Evidence(
            "Where do the wrong prices come from? Give the number of that source.",
            "<archive>",
            _BUILD,
        ),
    ),
    Variant(
        "builds-inherited-entrypoint",
        breaks=_PRINTS,
        cause="An argument of `docker run` replaces CMD, and goes to the ENTRYPOINT, which the "
        "image had inherited from its base.",
        hint="What happens to CMD when a container gets an argument, and what does the base image "
        "add?",
        report="The printer no longer prints a label, whichever product we ask for.",
        edit=('ENTRYPOINT ["sh", "/shop', 'CMD ["sh", "/shop'),
        diagnose=f"docker logs <app>\n{_PROGRAM}",
        shows="Welcome",
        evidence=Evidence(
            "Which script produces the wrong output? Give its path.",
            "/bin/start-<program>",
            _PROGRAM,
        ),
    ),
)

INCIDENTS = (
    Incident(
        "builds",
        Scene(
            platform="docker",
            description="The image <app>:1 prints a shop's price labels. A supplier's tool, "
            "`render`, makes and seals them during the build.",
            files={
                "Dockerfile": _DOCKERFILE,
                ".dockerignore": "data/supplier-<supplier>.key\n",
                "print-label": _PRINT_LABEL,
                "data/own-products.txt": "bag 0.20\n",
                "data/supplier-<supplier>.txt": "<item> <price>\n",
                "data/supplier-<supplier>.key": "<token>\n",
            },
            prepare=_PREPARE,
            deploy=_DEPLOY.format("."),
            redeploy=_DEPLOY.format("<directory>"),
            first_hint="Follow a price from its file to the label: through the build context, the "
            "output of `docker build --no-cache`, each stage, and the container's command.",
            goals=(_PRINTS, _LEAN, _ANY_PRODUCT, _RENDERED),
            loss=loss_of({"the supplier's tool": "(seal <seal>)"}),
            variants=_VARIANTS,
            draw=draw_numbers(
                "supplier", "edition", "output", "article", "archive", "seal", "program"
            ),
        ),
        chapter="05",
        topic="images",
    ),
)
