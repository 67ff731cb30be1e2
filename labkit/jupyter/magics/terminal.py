"""An interactive terminal in a cell, for commands such as `%docker run -it`.

The kernel asks its Jupyter server (`labkit.jupyter.server`) for a terminal that runs the command,
and labkit's JupyterLab extension (`jupyter/labextension`) renders it. The session bypasses the
kernel, so it works while cells run and outlives the kernel. Without such a server, the command to
paste into a terminal is printed instead.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import shlex
import socket
import time
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError, Unavailable
from labkit.client.selection import TARGET_VARIABLES, Selection
from labkit.commands.surface import Surface
from labkit.jupyter.magics.one_shot import without_tty
from labkit.jupyter.server.request import ENVIRONMENT, ROUTE
from labkit.views.common.output import NEEDS_TERMINAL, show
from labkit.views.common.style import with_style

# The MIME type that labextension/modules/terminal.js renders.
MIME = "application/vnd.labkit.terminal+json"
_TIMEOUT_S = 15.0
_ASKED_FOR_S = 5.0  # the timeout of one request to the Jupyter server
# A command that exits sooner is shown as text; a longer one gets a terminal.
_SHOWN_AFTER_S = 1.0
# The cell waits until its container runs, so the next cell can use it. `run` may pull an image.
_ATTACHED_WITHIN_S = 10.0
_FETCHED_WITHIN_S = 300.0
_ENDED_WITHIN_S = 15.0
_POLL_S = 0.1


@dataclass(frozen=True, slots=True)
class JupyterServer:
    """The Jupyter server that started this kernel: `base` is its path, ending in a slash."""

    host: str
    port: int
    base: str
    token: str
    secure: bool = False
    sock: str = ""
    is_public: bool = False  # True if it is meant to be reachable from other machines

    def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Send a request to labkit's server extension; return the status and JSON. Raises
        OSError.
        """
        headers = {"Content-Type": "application/json", "X-XSRFToken": "labkit"}
        headers["Cookie"] = "_xsrf=labkit"  # checked by a server without a token
        if self.token:
            headers["Authorization"] = f"token {self.token}"
        connection = self._connect()
        try:
            data = None if body is None else json.dumps(body)
            connection.request(method, f"{self.base}{ROUTE}{path}", data, headers)
            answer = connection.getresponse()
            text = answer.read()
            with contextlib.suppress(ValueError):
                return answer.status, json.loads(text)
            return answer.status, {}
        except http.client.HTTPException as error:
            raise OSError(f"Jupyter's server does not answer: {error}") from error
        finally:
            connection.close()

    def _connect(self) -> http.client.HTTPConnection:
        if self.sock:
            connection = http.client.HTTPConnection("localhost", timeout=_TIMEOUT_S)
            connection.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            connection.sock.settimeout(_TIMEOUT_S)
            connection.sock.connect(self.sock)
            return connection
        if not self.secure:
            return http.client.HTTPConnection(self.host, self.port, timeout=_TIMEOUT_S)
        import ssl

        # The server is an ancestor of this process. Its certificate is issued for the machine's
        # external name, so the host name cannot be verified.
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        return http.client.HTTPSConnection(
            self.host, self.port, timeout=_TIMEOUT_S, context=context
        )


def find_server() -> JupyterServer | None:
    """Return the Jupyter server that started this kernel, read from its runtime file."""
    pid = os.getenv("JPY_PARENT_PID", "")
    if not pid.isdecimal():
        return None
    from jupyter_core.paths import jupyter_runtime_dir

    try:
        server_info = json.loads((Path(jupyter_runtime_dir()) / f"jpserver-{pid}.json").read_text())
        host = str(server_info["hostname"])
        return JupyterServer(
            "127.0.0.1" if host in ("", "0.0.0.0", "*") else "::1" if host == "::" else host,  # noqa: S104
            int(server_info["port"]),
            str(server_info["base_url"]),
            # Under JupyterHub the token is the Hub's, and the server's environment has it.
            str(server_info.get("token") or os.getenv("JUPYTERHUB_API_TOKEN") or ""),
            bool(server_info.get("secure")),
            str(server_info.get("sock") or ""),
            host not in ("127.0.0.1", "localhost", "::1"),
        )
    except (OSError, ValueError, KeyError, TypeError):
        return None


def paste_line(words: Sequence[str], selection: Selection, program: str = "docker") -> str:
    """Return the equivalent command line for a terminal, using the same engine."""
    variables = selection.environment()
    chosen = [
        f"{name}={shlex.quote(variables[name])}"
        for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONTEXT", "KUBECONFIG")
        if name in variables
    ]
    return " ".join([*chosen, f"labkit {program}", shlex.join(words)])


def open_terminal(
    words: Sequence[str],
    keys: bytes,
    surface: Surface,
    selection: Selection,
    program: str = "docker",
) -> int:
    """Run `docker WORDS`, or another client, in a terminal shown in the cell.

    A session that ends immediately is shown as text, and its exit code is returned. Raises
    CommandError if the notebook is not interactive.
    """
    if not surface.interactive:
        raise CommandError(
            "the input device is not a TTY",
            hint="this notebook is not interactive. Remove -t and give the input in the cell: "
            f"`%%{program} run -i …` above the input lines",
        )
    server = find_server()
    try:
        if server is None:
            raise Unavailable("this notebook does not run in a Jupyter server’s page")
        session = _create_session(server, words, keys, program, selection)
    except Unavailable as reason:
        _show_paste(paste_line(words, selection, program), reason.message)
        return 1
    session = _wait_until_attached(server, session, _SHOWN_AFTER_S)
    if session["state"] != "running":
        surface.out(_text(session))
        return int(session["exit_code"] or 0)
    surface.close()
    output = f"labkit-{uuid.uuid4().hex}"
    _show_terminal(
        session, f"{program} {shlex.join(words)}", paste_line(words, selection, program), output
    )
    within_s = _FETCHED_WITHIN_S if "run" in words[:3] else _ATTACHED_WITHIN_S
    session = _wait_until_attached(server, session, within_s)
    if without_tty(program, words):
        session = _wait_until_ended(server, session)
    if session["state"] == "ended":
        # As ordinary text, the output is saved with the notebook, and the tutor reads it.
        show("", name=output, update=True)
        surface.out(_text(session))
    return int(session["exit_code"] or 0)


def _wait_until_attached(
    server: JupyterServer, session: dict[str, Any], timeout_s: float
) -> dict[str, Any]:
    """Return the session once it is attached or has ended, or after `timeout_s` seconds."""
    deadline = time.monotonic() + timeout_s
    while session["state"] == "running" and not session["attached"]:
        left_s = deadline - time.monotonic()
        if left_s <= 0:
            break
        path = f"/api/terminals/{session['name']}?wait={min(left_s, _ASKED_FOR_S):.2f}"
        try:
            status, answer = server.request("GET", path)
        except OSError:
            break  # the page detects the server's state itself
        if status != 200:
            break
        session = answer
    return session


def _wait_until_ended(server: JupyterServer, session: dict[str, Any]) -> dict[str, Any]:
    """Return a one-shot's session once it has ended, or when it seems to wait for input."""
    deadline = time.monotonic() + _ENDED_WITHIN_S
    with contextlib.suppress(OSError):
        while session["state"] == "running" and time.monotonic() < deadline:
            time.sleep(_POLL_S)
            status, answer = server.request("GET", f"/api/terminals/{session['name']}")
            if status != 200:
                break
            session = answer
    return session


def _text(session: dict[str, Any]) -> str:
    return str(session["text"]).replace("\r\n", "\n")


def _create_session(
    server: JupyterServer, words: Sequence[str], keys: bytes, program: str, selection: Selection
) -> dict[str, Any]:
    """Create a terminal session on the server. Raises Unavailable with the reason."""
    variables = selection.environment()
    body = {
        "program": program,
        "words": list(words),
        "cwd": os.getcwd(),
        # An empty value hides the server's, which this kernel may have set aside.
        "environment": {
            name: variables.get(name, "")
            for name in ENVIRONMENT
            if name in variables or name in TARGET_VARIABLES
        },
        "detach_keys": keys.decode("latin-1"),
    }
    try:
        status, answer = server.request("POST", "/api/terminals", body)
    except OSError as error:
        raise Unavailable(f"Jupyter’s server does not answer ({error})") from error
    if status == 201:
        return dict(answer)
    if status == 404:
        raise Unavailable(
            "Jupyter’s server was started without labkit’s extension (start it with `labkit lab`, "
            "or `jupyter server extension enable labkit.jupyter.server`)"
        )
    if status in (401, 403):
        raise Unavailable("Jupyter’s server is locked with a password that kernels do not have")
    raise Unavailable(str(answer.get("message") or f"Jupyter’s server answered {status}"))


def _show_paste(line: str, reason: str) -> None:
    show(
        f"{NEEDS_TERMINAL}\n\n  {line}\n\n({reason})",
        with_style(
            f"<div>{NEEDS_TERMINAL}</div>"
            f"<pre class='lk-paste'>{escape(line)}</pre>"
            f"<span class='lk-note'>{escape(reason)}</span>"
        ),
    )


def _show_terminal(session: dict[str, Any], title: str, line: str, output: str) -> None:
    """Display the terminal, with a text fallback for pages without labkit's extension."""
    from IPython.display import display

    instead = "runs in a terminal of Jupyter’s server, which this page cannot show"
    data = {
        MIME: {"name": session["name"], "title": title, "line": line},
        "text/plain": f"[a terminal: {title}]\nin a terminal of your own:  {line}",
        "text/html": with_style(
            f"<div><code>{escape(title)}</code> {instead}. In a terminal of your own:</div>"
            f"<pre class='lk-paste'>{escape(line)}</pre>"
        ),
    }
    display(data, raw=True, display_id=output)
