"""`labkit images …`: fetching, locking, verifying and sharing the course's images."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import CommandError, LabkitError
from labkit.base.files.disk_space import has_room
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.output_file import output_file, validate_output_path
from labkit.records.course.image_lock import course_lock, read_lock

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


_CHUNK = 1 << 20
_PAGE = Path(__file__).with_name("images_page.md.in")
"""The text of docs/images.md, up to the rows of its last table."""


TABLE = Tree(
    program="labkit images",
    description="Manage the course's images",
    commands=(
        Command(
            "catalog",
            "[OPTIONS]",
            "Show whether each course image is real or a stand-in",
            "images:catalog",
            operands=(0, 0),
            flags="""
--markdown | Print the catalog as the Markdown page docs/images.md
""",
        ),
        Command(
            "fetch",
            "[OPTIONS]",
            "Download the course's images and packages for work without a network\n\nAn image "
            "that already has one of the course's names is kept.",
            "images:fetch",
            operands=(0, 0),
            flags="""
--lock string       | Lock file to read; by default, the course's images.lock
-o, --output string | Also write them to this file, as a bundle for `load-bundle`
""",
        ),
        Command(
            "lock",
            "[OPTIONS] [IMAGE...]",
            "Lock the course's images at their current releases\n\nRenews every entry if no "
            "image is named, and adds a named image that the lock lacks.",
            "images:lock",
            flags="""
--lock string | Lock file to write; by default, the course's images.lock
""",
        ),
        Command(
            "prune",
            "",
            "Free the space of cached images that no lab has\n\nThis includes those that were "
            "fetched for work without a network and then removed from your lab.",
            "images:prune",
            operands=(0, 0),
        ),
        Command(
            "verify",
            "[IMAGE...]",
            "Check every blob of the images against its digest\n\nChecks all images if "
            "none is named.",
            "images:verify",
        ),
        Command(
            "bundle",
            "[OPTIONS] [IMAGE...]",
            "Write images to one file for use without a network\n\nWrites the catalog's images if "
            "none is named. The file is an OCI image layout.",
            "images:bundle",
            flags="""
-o, --output string | File to write the images to (default "labkit-images.tar")
""",
        ),
        Command(
            "load-bundle",
            "FILE",
            "Load images from a file written by `bundle`",
            "images:load_bundle",
            operands=(1, 1),
        ),
        Command(
            "serve",
            "[OPTIONS]",
            "Run a registry for other machines until interrupted",
            "images:serve",
            operands=(0, 0),
            flags="""
--all-write       | Let other users and machines push and delete without a password
--collect-garbage | Remove unreferenced content, then exit; not while the registry is running
--htpasswd string | Require a login from this file of bcrypt entries, as written by htpasswd -B
--listen string   | Address to listen on, as [HOST]:PORT; :5000 means all interfaces (default "127.0.0.1:5000")
--lock string     | Lock file for --mirror, which it implies; by default, the course's images.lock
--mirror          | First copy the locked images from Docker Hub, for amd64 and arm64
--name list       | Additional host name that clients use for this machine, such as images.example.org
--no-delete       | Reject requests to delete images
--realm string    | Realm name shown to clients when they log in
--root string     | Directory for the images; by default, registry in LABKIT_HOME
--tls-cert string | Serve HTTPS with this certificate
--tls-key string  | Private key of the certificate, unless one file holds both
""",  # noqa: E501 - wrapped when printed
        ),
    ),
    groups=(),
)


def main(argv: Sequence[str], selection: Selection) -> int:
    """Run one command; the exit status is returned. Raises LabkitError."""
    from labkit.client import LabClient, ensure_daemon
    from labkit.commands.terminal import TerminalSurface

    if argv[:1] == ["prune"]:
        selection = selection.in_lab(selection.paths.own)
    paths = selection.paths
    if argv[:1] == ["serve"]:
        argv = [
            "serve",
            "--root",
            str(paths.own.home / "registry"),
            *argv[1:],
        ]  # a later --root overrides this one
    client = LabClient(selection, timeout_s=None)
    client.wake = lambda: ensure_daemon(paths)
    return dispatch(TABLE, argv, client, TerminalSurface(), package=__package__, misuse=2)


def catalog_page(table: Mapping[str, Any]) -> str:
    """Return the page docs/images.md for the response of GET /v1/images/catalog."""
    repositories: dict[str, list[str]] = {}
    listed = set()
    for image in table["images"]:
        repository = image["name"].partition(":")[0]
        if image["kind"] != "stand-in" or repository in listed:
            continue
        listed.add(repository)
        description = image["what"]
        if image["lacks"]:
            description += f", without {image['lacks']}"
        repositories.setdefault(description, []).append(repository)
    rows = [f"| {', '.join(names)} | {text} |\n" for text, names in repositories.items()]
    return _PAGE.read_text(encoding="utf-8") + "".join(rows)


def serve(call: Call) -> int:
    """Run `images serve`: replace this process with the registry server, which has the
    same flags.
    """
    if call.flags["mirror"] or call.flags["lock"]:
        status = _fill_mirror(call.flags["root"], _lock_path(call), call.selection)
        if status:
            return status
    options: list[str] = []
    for name in (flag.long for flag in call.command.table):
        if name in ("mirror", "lock"):
            continue
        value = call.flags[name]
        if value is True:
            options.append(f"--{name}")
        elif value:
            values = [value] if isinstance(value, str) else value
            options += [f"--{name}={entry}" for entry in values]
    program = [sys.executable, "-P", "-m", "labkit.daemon.api.registry", *options]
    return os.execv(sys.executable, program)


def _fill_mirror(root: str, lock_path: Path, selection: Selection) -> int:
    from labkit.commands.docker.registry.credentials import INDEX_SERVER, credentials_for

    read_lock(lock_path)  # reports a broken lock with its hint
    credentials = None
    try:
        credentials = credentials_for(INDEX_SERVER, selection)
    except CommandError as error:
        print(f"Copying without a login: {error.message}", file=sys.stderr)
    login = json.dumps(credentials.fields() if credentials else {})
    argv = [sys.executable, "-P", "-m", "labkit.daemon.api.registry.mirror", root, str(lock_path)]
    return subprocess.run(argv, input=login, text=True, check=False).returncode


def _lock_path(call: Call) -> Path:
    return Path(call.flags["lock"] or course_lock())


def fetch(call: Call) -> None:
    """Run `images fetch`: download everything in the lock, and write a bundle if requested."""
    from labkit.client import Client, ensure_daemon
    from labkit.commands.lab.locked_images import fetch_course

    images, output = read_lock(_lock_path(call)), call.flags["output"]
    if output:
        validate_output_path(Path(output))  # before anything is pulled
    with closing(Client.of_lab(call.selection)) as docker:
        ensure_daemon(call.selection.paths)
        failed = fetch_course(docker, images, call.surface)
    if failed:
        unwritten = f"; {output} was not written" if output else ""
        raise CommandError(
            f"could not fetch {', '.join(failed)}{unwritten}",
            hint="run this command again: it keeps what it has downloaded",
        )
    if output:
        _write_bundle(call, list(images), Path(output))


def lock(call: Call) -> None:
    """Run `images lock`: renew the lock."""
    from labkit.commands.lab.locked_images import renew_lock

    renew_lock(call.client, _lock_path(call), list(call.args), call.surface)


def catalog(call: Call) -> None:
    """Run `images catalog`: list the course's images."""
    table = call.client.json("GET", "/v1/images/catalog")
    if call.flags["markdown"]:
        call.surface.out(catalog_page(table))
        return
    width = max(len(image["name"]) for image in table["images"])
    bundled = set(table["kept"])
    for image in table["images"]:
        kind = "bundle" if image["name"].removesuffix(":latest") in bundled else image["kind"]
        call.surface.out(f"{image['name']:<{width}}  {kind:<8}  {image['what']}\n")


def prune(call: Call) -> None:
    """Run `images prune`: remove the cached images that no lab has."""
    from labkit.client.storage import run_action
    from labkit.commands.lab.course_sources import remove_downloaded_bundles

    paths = call.selection.paths
    if has_room(paths.own.home):  # in a kernel of its own, only the daemon knows what it uses
        freed_bytes = call.client.json("POST", "/v1/images/cache/prune")["freed_bytes"]
    else:
        freed_bytes = run_action(paths, "prune")
    freed_bytes += remove_downloaded_bundles(paths)
    call.surface.out(
        f"Total reclaimed space: {format_size(freed_bytes)}\n"
        "Images stay while a lab has them, also one in the trash.\n"
    )


def verify(call: Call) -> int:
    """Run `images verify`. Return 1 if an image is damaged."""
    damaged = checked = 0
    response = call.client.stream("POST", "/v1/images/verify", json={"images": call.args})
    for line in _lines(response):
        checked += 1
        name = ", ".join(line["tags"]) or line["id"][:19]
        for problem in line["wrong"]:
            call.surface.out(f"{name}: {problem}\n")
        damaged += bool(line["wrong"])
    call.surface.out(f"{checked} images, {damaged} damaged.\n")
    if damaged:
        call.surface.out("  next: labkit repair; or docker rmi IMAGE, then pull it again\n")
    return 1 if damaged else 0


def bundle(call: Call) -> int:
    """Run `images bundle`. Return 1 if an image had to be skipped."""
    from labkit.client import Client, ensure_daemon

    target = Path(call.flags["output"])
    validate_output_path(target)  # before anything is pulled
    names = call.args or call.client.json("GET", "/v1/images/catalog")["bundle"]
    docker = Client.of_lab(call.selection)
    docker.wake = partial(ensure_daemon, call.selection.paths)
    available = [name for name in names if _ensure_image(docker, name, call.surface)]
    if not available:
        raise CommandError("none of these images is available; nothing was written")
    _write_bundle(call, available, target)
    return 0 if len(available) == len(names) else 1


def _write_bundle(call: Call, names: list[str], target: Path) -> None:
    query = {"names": names, "packages": "1"}
    with (
        output_file(target) as file,
        call.client.open("GET", "/v1/images/bundle", query=query) as response,
    ):
        file.writelines(response.chunks())
    size = target.stat().st_size / 1e6
    call.surface.out(f"{target}: {len(names)} images, {size:.0f} MB\n")


def _ensure_image(docker: Any, name: str, surface: Surface) -> bool:
    """Pull an image if it is missing. If that fails, report it and return False."""
    if docker.request("GET", f"/images/{name}/json", check=False).status == 200:
        return True
    repository, _, tag = name.rpartition(":")
    if not repository or "/" in tag:
        repository, tag = name, "latest"
    query = {"fromImage": repository, "tag": tag}
    try:
        for _ in _lines(docker.stream("POST", "/images/create", query=query)):
            pass
    except LabkitError as error:
        surface.err(f"left out: {name}: {error}\n")
        return False
    surface.err(f"pulled {name}\n")
    return True


def load_bundle(call: Call) -> None:
    """Run `images load-bundle`: load the images and packages of a bundle."""
    name, surface = call.args[0], call.surface
    try:
        file = open(name, "rb")  # noqa: SIM115 - closed by the with below
    except OSError as error:
        raise CommandError(f"cannot read {name}: {error.strerror}") from error
    with file:
        loaded = 0
        response = call.client.stream(
            "POST",
            "/v1/images/load-bundle",
            body=iter(lambda: file.read(_CHUNK), b""),
            headers={"Content-Type": "application/x-tar"},
        )
        for line in _lines(response):
            if "image" in line:
                loaded += 1
                surface.out(f"{line['image']}  {line['digest']}\n")
            elif line.get("packages"):
                surface.out(f"{line['packages']} files for apk, apt, npm and pip\n")
    surface.out(f"{loaded} images loaded; the catalog keeps them even if they are pruned.\n")


def _lines(response: Iterator[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Yield the lines of a JSON stream, raising CommandError for an error line."""
    for line in response:
        if "error" in line:
            raise CommandError(str(line["error"]))
        yield line
