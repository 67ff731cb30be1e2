"""JupyterLab as `labkit lab` runs it: it reports its start, and the labs that it leaves running.

Usage: python -m labkit.jupyter.server.launch [ARGUMENT...], with the arguments of `jupyter-lab`.
"""

from __future__ import annotations

import logging
import sys
from contextlib import suppress

from labkit.base.errors import LabkitError
from labkit.base.output.status_line import running_step


def main(argv: list[str]) -> None:
    """Run JupyterLab until it is stopped."""
    # jsonschema would take seconds to import this, for a format that no schema of Jupyter's has.
    sys.modules.setdefault("rfc3987_syntax", None)  # type: ignore[arg-type]
    with running_step("starting JupyterLab"):
        from jupyterlab.labapp import LabApp

    # JupyterLab answers these itself, and starts no server.
    if any(arg.startswith(("-h", "--help", "--version", "--generate", "--show")) for arg in argv):
        LabApp.launch_instance(argv)  # type: ignore[no-untyped-call]
        return
    with running_step("loading JupyterLab's extensions"):
        server = LabApp.initialize_server(argv)  # type: ignore[no-untyped-call]
    # From here on, a warning is about one request, such as for a notebook whose outputs are not
    # trusted. The page reports what matters of that.
    if server.log_level == logging.WARNING:
        for app in (server, server.starter_app):
            app.log_level = logging.ERROR
    if not server.identity_provider.token_generated or not server.identity_provider.token:
        # Jupyter prints the address at this level only with a token of its own.
        print(f"labkit: JupyterLab is at {server.connection_url}")
    print("labkit: keep this terminal open. To stop JupyterLab, press Ctrl+C twice.", flush=True)
    server.start()
    _report_running_labs()


def _report_running_labs() -> None:
    from labkit.base.lab.paths import LabPaths
    from labkit.commands.lab.lab_list import format_still_running, list_labs

    # The terminal may have been closed, or the user may press Ctrl+C once more.
    with suppress(LabkitError, OSError, KeyboardInterrupt):
        print(format_still_running(list_labs(LabPaths.from_environment())), end="", flush=True)  # noqa: TID251 - an entrance


if __name__ == "__main__":
    main(sys.argv[1:])
