"""The checks of exercise 05."""

import hashlib

from labkit.checks import Missing, check, expect

BUDGET = 10_000_000  # the official busybox alone has more than 4 MB
FONTS = {"/fonts/sans", "/fonts/serif", "/fonts/mono"}
PAGES = {"app:1": b"<h1>bread 2.50</h1>\n", "app:2": b"<h1>bread 2.60</h1>\n"}


def read_file(world, image, path):
    """The content of a file as a container of the image sees it, or None."""
    folder, _, name = path.rpartition("/")
    entries = world.layers(image, folder or "/")["folders"][folder or "/"]["entries"]
    layer = next((entry["layer"] for entry in entries if entry["name"] == name), 0)
    return dict(world.in_layers(image, path)).get(layer)


def require_program(world, image):
    """Fail the check if the image lacks the program of its command, as `FROM scratch` does."""
    config = world.image(image)["Config"]
    program = [*(config.get("Entrypoint") or []), *(config.get("Cmd") or []), ""][0]
    directory, slash, name = program.rpartition("/")
    path = [directory or "/"] if slash else ["/bin", "/usr/bin", "/usr/local/bin", "/sbin"]
    listings = world.layers(image, *path)["folders"].values()
    if not any(entry["name"] == name for listing in listings for entry in listing["entries"]):
        raise Missing(
            f"{image} can start",
            found=f"it has no program {program!r}",
            look=f"docker run --rm {image}",
        )


def report(seed):
    """The five largest sales, as sort -n puts them."""
    sales = [((seed + n * 37) % 90 + 10, f"loaf{n % 7}") for n in range(200)]
    return "".join(f"{count} {loaf}\n" for count, loaf in sorted(sales)[-5:]).encode()


@check(
    title="Level 1: the image is small and prints the same report",
    points=4,
    out_of=3,
    cell="level-1",
    hint=[
        "The tools are needed to create the report, but not to print it. Use a multi-stage build.",
        (
            "Example: FROM debian AS build, RUN date > /out.txt, FROM busybox, COPY "
            "--from=build /out.txt /"
        ),
    ],
)
def small(world):
    require_program(world, "report:small")
    size = int(world.image("report:small")["Size"])
    yield expect(
        size <= BUDGET,
        expected="at most 10 MB",
        found=f"{size / 1e6:.1f} MB",
        look="docker image ls report",
    )
    content = read_file(world, "report:small", "/report.txt") if size <= BUDGET else None
    yield expect(
        content == report(world.seed),
        expected="the /report.txt of report:big, in the small image",
        found="no such file" if content is None else "different content",
        look="docker run --rm report:small cat /report.txt",
    )
    config = world.image("report:small")["Config"]
    command = [*(config.get("Entrypoint") or []), *(config.get("Cmd") or [])]
    yield expect(
        "report.txt" in " ".join(command),
        expected="a command that shows /report.txt",
        found=" ".join(command) or "no command",
        look="docker run --rm report:small",
    )


@check(
    title="Level 2: a new page reuses the layer with the fonts",
    points=4,
    out_of=5,
    cell="level-2",
    hint=[
        (
            "A changed file invalidates the cache from its COPY onwards. Copy only what a slow "
            "step needs before that step."
        ),
        "A .dockerignore file keeps files out of the build context.",
        "Example: COPY requirements.txt ., RUN pip install -r requirements.txt, COPY . .",
    ],
)
def cached(world):
    for image in PAGES:
        world.image(image)
    compared = world.layers("app:1", other="app:2")
    shared = {layer["number"] for layer in compared["layers"][: compared["other"]["shared"]]}
    added_files = {path: layers_with(compared["layers"], path) for path in FONTS}
    yield expect(
        all(layers and layers <= shared for layers in added_files.values()),
        expected="the three fonts in layers that both have",
        found="the fonts are in different layers"
        if all(added_files.values())
        else "not all fonts in app:1",
        look="%lab view layers app:1 app:2",
    )
    for image, page in PAGES.items():
        content = read_file(world, image, "/app/page.html")
        yield expect(
            content == page,
            expected=f"{image} with {page.decode().strip()}",
            found=content.decode(errors="replace").strip() if content else "no page",
            look=f"docker run --rm {image} cat /app/page.html",
        )
        log = world.in_layers(image, "/app/build.log")
        yield expect(
            not log,
            expected=f"no build.log in {image}",
            found=f"it is in layer {log[0][0]}" if log else "none",
            look=f"docker run --rm {image} ls /app",
        )


def layers_with(layers, path):
    """Numbers of the layers that bring a file, at first or again."""
    return {
        layer["number"]
        for layer in layers
        if any(change["path"] == path and change["how"] != "deleted" for change in layer["deeds"])
    }


@check(
    title="Level 3: the image has the data, no token, and a non-root user",
    points=4,
    out_of=4,
    cell="level-3",
    hint=[
        "Only the last stage becomes the image. A build argument would remain in the history.",
        (
            "Example: FROM busybox AS build, … then FROM busybox, COPY --from=build /out "
            "/out, USER 2000"
        ),
    ],
)
def safe(world):
    token = f"tk-{world.seed * 7919 + 104729:x}-9c41"
    require_program(world, "fetch:safe")
    image = world.image("fetch:safe")
    expected = hashlib.sha256(f"{token}\n".encode()).hexdigest().encode()
    content = read_file(world, "fetch:safe", "/data/fetched") or b""
    yield expect(
        content.startswith(expected),
        expected="the original content in /data/fetched",
        found="different content" if content else "no such file",
        look="docker run --rm fetch:safe",
    )
    layers = world.layers_holding("fetch:safe", token.encode())
    yield expect(
        not layers,
        expected="the token in no layer",
        found=f"it is in layer {', '.join(map(str, layers))}" if layers else "none",
        look="%lab view layers fetch:safe",
    )
    steps = " ".join(step["instruction"] for step in world.layers("fetch:safe")["steps"])
    leaks = [name for name, text in (("history", steps), ("config", str(image))) if token in text]
    yield expect(
        not leaks,
        expected="the token neither in the history nor in the environment",
        found=f"it is in the {' and the '.join(leaks)}" if leaks else "none",
        look="docker history --no-trunc fetch:safe",
    )
    user = str(image["Config"].get("User") or "").partition(":")[0]
    yield expect(
        user not in ("", "0", "root"),
        expected="a non-root user",
        found=user or "root",
        look="docker image inspect -f '{{.Config.User}}' fetch:safe",
    )
