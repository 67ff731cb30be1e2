"""A Jupyter server extension with terminals for `docker run -it`, and the course on JupyterHub.

A wheel of labkit enables this extension by a file in etc/jupyter/jupyter_server_config.d, so the
server needs no configuration. Everything else is imported when Jupyter loads it.
"""

from __future__ import annotations

import os
from typing import Any

from labkit.base.cell_phase import SERVER_VARIABLE
from labkit.notebook.jupyter.request import ROUTE

__all__ = ["ROUTE", "SERVER_VARIABLE"]


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    """Return the extension points, as the Jupyter server requires."""
    return [{"module": "labkit.notebook.jupyter"}]


def _load_jupyter_server_extension(serverapp: Any) -> None:
    """Protect the server's kernels, register the extension's routes, and prepare a hub's user."""
    from pathlib import Path

    from tornado.ioloop import IOLoop

    from labkit.base.heap import keep_heap_trimmed
    from labkit.notebook.jupyter.disk_handler import add_disk_handler
    from labkit.notebook.jupyter.editing_handlers import add_editing_handlers
    from labkit.notebook.jupyter.handlers import add_handlers
    from labkit.notebook.jupyter.hub import is_course_hub, prepare_hub_user
    from labkit.notebook.jupyter.private_kernels import make_kernels_private
    from labkit.notebook.jupyter.redirect_file import move_redirect_file
    from labkit.notebook.jupyter.terminal_clients import serves_course

    os.environ[SERVER_VARIABLE] = "1"
    make_kernels_private(serverapp)
    add_handlers(serverapp)
    add_disk_handler(serverapp)
    add_editing_handlers(serverapp)
    if serves_course(serverapp):
        move_redirect_file(serverapp)
    if serves_course(serverapp) or is_course_hub():
        IOLoop.current().add_callback(keep_heap_trimmed)
    prepare_hub_user(Path(serverapp.root_dir), serverapp.log)
