"""A Jupyter server extension with terminals for `docker run -it`, and the course on JupyterHub.

A wheel of labkit enables this extension by a file in etc/jupyter/jupyter_server_config.d, so the
server needs no configuration. Everything else is imported when Jupyter loads it.
"""

from __future__ import annotations

from typing import Any

from labkit.base.output.cell_phase import SERVER_VARIABLE
from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - Jupyter passes it on to kernels
from labkit.jupyter.server.request import ROUTE

__all__ = ["ROUTE", "SERVER_VARIABLE"]


def _jupyter_server_extension_points() -> list[dict[str, str]]:
    """Return the extension points, as the Jupyter server requires."""
    return [{"module": "labkit.jupyter.server"}]


def _link_jupyter_server_extension(serverapp: Any) -> None:
    """Change the settings that the server reads before it loads its extensions."""
    from labkit.jupyter.server.secret_path import choose_secret_path
    from labkit.jupyter.server.terminal_clients import serves_course

    if serves_course(serverapp):
        choose_secret_path(serverapp)


def _load_jupyter_server_extension(serverapp: Any) -> None:
    """Protect the server's kernels, register the extension's routes, and prepare a hub's user."""
    from importlib.util import find_spec
    from pathlib import Path

    from tornado.ioloop import IOLoop

    from labkit.base.linux.heap import keep_heap_trimmed
    from labkit.jupyter.server.cloned_copies import adopt_when_opened
    from labkit.jupyter.server.disk_handler import add_disk_handler
    from labkit.jupyter.server.editing_handlers import add_editing_handlers
    from labkit.jupyter.server.handlers import add_handlers
    from labkit.jupyter.server.hub import is_course_hub, prepare_hub_user
    from labkit.jupyter.server.private_kernels import make_kernels_private
    from labkit.jupyter.server.project_handlers import add_project_handlers
    from labkit.jupyter.server.redirect_file import move_redirect_file
    from labkit.jupyter.server.secret_path import hide_secret_path
    from labkit.jupyter.server.terminal_clients import serves_course

    replace_environment({**ENVIRONMENT, SERVER_VARIABLE: "1"})  # Jupyter passes it on to kernels
    make_kernels_private(serverapp)
    hide_secret_path(serverapp)
    adopt_when_opened(serverapp)
    add_handlers(serverapp)
    if find_spec("jupyter_server_proxy"):
        from labkit.jupyter.server.page_proxy import add_page_proxy

        add_page_proxy(serverapp)
    add_disk_handler(serverapp)
    add_editing_handlers(serverapp)
    add_project_handlers(serverapp)
    if serves_course(serverapp):
        move_redirect_file(serverapp)
    if serves_course(serverapp) or is_course_hub():
        IOLoop.current().add_callback(keep_heap_trimmed)
    prepare_hub_user(Path(serverapp.root_dir), serverapp.log)
