"""Editing of a text in a Jupyter tab, with a callback on every save.

The text is a file under the notebook's directory. Removing the file ends the watch.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from html import escape
from pathlib import Path
from threading import Thread
from urllib.parse import quote

from labkit.base.errors import LabkitError
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.views.common.output import show
from labkit.views.common.style import with_style

_FOLDER = "kubectl-edit"
_POLL_INTERVAL_S = 0.3
_newest: dict[Path, str] = {}
"""The token of each file's watcher. Only the most recent watcher stays active."""


def open_tab(name: str, text: str, save: Callable[[str], str]) -> Thread:
    """Write the text to a file and show a link. `save` applies each change and returns a
    message.
    """
    folder = Path.cwd() / _FOLDER
    files = WrittenFiles(folder, ledger=folder / ".labkit-written.log")
    path = folder / files.free_name(f"{name}.yaml")
    files.write(path.name, text.encode())

    def save_and_record(edited: str) -> str:
        """An edit that was applied may be replaced. One that was refused exists only here."""
        message = save(edited)
        files.record(path.name, content_hash(edited.encode()))
        return message

    token = _newest[path] = uuid.uuid4().hex
    _show_link(path, token, "Open it, change it, save it: each save is applied.", update=False)
    watch = Thread(target=_watch, args=(path, token, text, save_and_record), daemon=True)
    watch.start()
    return watch


def _show_link(path: Path, token: str, message: str, *, update: bool = True) -> None:
    relative_path = f"{_FOLDER}/{path.name}"
    link = f"<a href='{quote(relative_path)}' target='_blank'>{escape(relative_path)}</a>"
    html = with_style(f"{link}<br><span>{escape(message)}</span>")
    show(f"{relative_path}\n{message}", html, name=token, update=update)


def _watch(path: Path, token: str, text: str, save: Callable[[str], str]) -> None:
    while _newest.get(path) == token:
        time.sleep(_POLL_INTERVAL_S)
        try:
            fresh = path.read_text(encoding="utf-8")
        except FileNotFoundError:
            _newest.pop(path, None)
            return
        except (OSError, UnicodeDecodeError):
            continue  # it is being written
        if fresh == text:
            continue
        text = fresh
        try:
            message = save(text)
        except LabkitError as error:
            message = error.message
        _show_link(path, token, f"{time.strftime('%H:%M:%S')}  {message}")
