"""Fetching the images that a chapter's part or an exercise needs, before it starts."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import replace
from html import escape
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.cell_phase import Phase, phase
from labkit.base.output.sanitize import for_terminal
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.selection import Selection
from labkit.commands.lab.locked_images import fetch_image, fetch_packages
from labkit.commands.surface import BufferSurface, Surface
from labkit.jupyter.magics.layers import LayerBars, folded_html
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.records.course.image_lock import LockedImage, course_lock, find_locked, read_lock
from labkit.views.common.output import show


class _FetchLog(BufferSurface):
    """The output of one image's fetch. Its latest progress is the detail of the cell's phase."""

    def __init__(self, fetching: Phase) -> None:
        super().__init__()
        self._phase = fetching
        self._bars = LayerBars()

    def progress(self, message: Mapping[str, Any]) -> None:
        if message.get("dataAtRisk"):
            self.err(f"{message['status']}\n")
            return
        super().progress(message)
        self._bars.feed(message)
        self._phase.detail = self._bars.amount


def fetch_images(names: Iterable[str], selection: Selection) -> list[str]:
    """Fetch the images that the selected engine lacks, and return those that failed.

    Raises LabkitError if the lab's download fails, because the next cell would get a stand-in.
    Other failures are only shown: most cells may not need that image, or any engine.
    """
    names = list(dict.fromkeys(names))
    failed, logs = [], {}
    # No chapter owns them, so that no cleanup makes the next chapter download them again.
    selection = selection.acting_for(None)
    with closing(Client.selected(selection)) as engine:
        for position, name in enumerate(names, 1):
            count = f" ({position} of {len(names)})" if len(names) > 1 else ""
            with (
                phase(f"Fetching the image {name}{count}") as fetching,
                closing(NotebookSurface(selection)) as surface,
            ):
                log = _FetchLog(fetching)
                try:
                    if engine.lab_node:
                        fetch_into_lab(selection, name, log)
                    else:
                        fetch_image(engine, name, log)
                except LabkitError as error:
                    if engine.lab_node and not _is_offline(ensure_daemon(selection.paths)):
                        raise
                    surface.err(f"The image {name} was not fetched: {error.message}\n")
                    if error.hint:
                        surface.hint(error.hint)
                    failed.append(name)
                else:
                    logs[name] = log.stdout
                if log.stderr:
                    surface.err(log.stderr)
    _show_folded({name: text for name, text in logs.items() if text})
    return failed


def _show_folded(logs: Mapping[str, str]) -> None:
    """Show one line with the names of the fetched images, which unfolds to their output."""
    if logs:
        text = for_terminal("".join(logs.values())).rstrip("\n")
        details = f"<pre style='white-space:pre-wrap'>{escape(text)}</pre>"
        noun = "image" if len(logs) == 1 else "images"
        show(text, folded_html(f"Fetched the {noun} {', '.join(logs)}", details))


def fetch_into_lab(selection: Selection, name: str, surface: Surface) -> None:
    """Fetch an image on the lab host, from which every node takes it."""
    paths, lock = ensure_daemon(selection.paths), read_lock(course_lock())
    with closing(Client.of_lab(selection)) as lab_host:
        fetch_image(lab_host, name, surface, lock)
        image = find_locked(lock, name)
        if image and image.install and not _is_offline(paths):
            _fetch_packages_once(paths, lab_host, replace(image, name=name), surface)


def _fetch_packages_once(
    paths: LabPaths, lab_host: Client, image: LockedImage, surface: Surface
) -> None:
    """Cache an image's packages for a day without a network: online, cells bypass the cache."""
    image_id = lab_host.json("GET", f"/images/{image.name}/json")["Id"]
    key = hashlib.sha256(f"{image_id} {image.install}".encode()).hexdigest()
    record = paths.own.home / "fetched-packages" / key
    if record.exists():
        return
    try:
        with phase(f"Downloading the packages of '{image.install}'"):
            fetch_packages(lab_host, image, surface)
        record.parent.mkdir(exist_ok=True)
        record.touch()
    except (LabkitError, OSError) as error:
        surface.err(f"The packages of {image.name} were not kept for offline use: {error}\n")


def _is_offline(paths: LabPaths) -> bool:
    with closing(LabClient(Selection(paths))) as lab:
        return bool(lab.json("GET", "/v1/status")["images"]["source"] == "stand-in")
