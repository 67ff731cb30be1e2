"""`%lab open web:80`: a browser URL for a port of a container, a Service or the machine.

The daemon forwards an unpublished port to loopback. Browsers send cookies to every port of a host,
so each container gets its own host name, `web.localhost`. If JupyterLab is remote, it serves the
page itself (server/page_proxy.py). The URL for an engine on another machine names that machine. In
the container image, a relay leads from a port of the user's computer.
"""

from __future__ import annotations

import atexit
import importlib.util
import os
import re
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import closing
from html import escape
from shlex import quote
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from labkit.base.errors import CommandError, InvalidParameter, LabkitError, NotFound
from labkit.base.lab.relayed_ports import relayed_port
from labkit.base.polling import wait_until
from labkit.base.variables import ENVIRONMENT
from labkit.client.diagnosis.diagnose import failure_at_port, failure_of
from labkit.client.diagnosis.model import BROWSER
from labkit.client.lesson_labs import spare_ports
from labkit.client.targets.selection import ClusterTarget, current_namespace, other_cluster
from labkit.jupyter.magics.exited import exit_error
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.server import ROUTE
from labkit.views.common.output import show
from labkit.views.common.style import as_code, with_style

if TYPE_CHECKING:
    from labkit.client import Client


_LOOPBACKS = ("127.0.0.1", "localhost", "::1")
_ALL_ADDRESSES = ("", "0.0.0.0", "::")  # noqa: S104 - compared, not bound
_PROBE_TIMEOUT_S = 2.0
_FORWARD_START_S = 30.0
_forwards: dict[tuple[str, ...], subprocess.Popen[bytes]] = {}


def open_port(notebook: NotebookKernel, words: list[str]) -> int:
    """Show the URL of `NAME:PORT`. The port may be omitted if the container has only one."""
    name, _, text = words[0].partition(":")
    if "/" in name.lstrip("/") and text:
        return _open_forward(notebook, name, text, words[1:])
    kind, _, service = name.partition("/")
    is_service = service and kind in ("service", "services", "svc")
    if is_service and len(words) == 3 and words[1] in ("-n", "--namespace"):
        return _open_service(notebook, f"{words[2]}/{service}")
    if len(words) > 1:
        raise InvalidParameter("%lab open: too many arguments", hint="%lab open web:80")
    if is_service:
        return _open_service(notebook, service)
    if kind and service:
        raise InvalidParameter(f"which port of {name}?", hint=f"%lab open {quote(name)}:80")
    if name == "localhost" and text:
        return _show_port(notebook, _port_number(text, words[0]), name, words[0], [])
    client = notebook.docker()
    try:
        container = client.request("GET", f"/containers/{name}/json").json()
    except NotFound:
        ports = _swarm_ports(client, name)
        if ports is None:
            raise
        return _open_swarm_service(notebook, name, text, ports)
    if error := exit_error(client, name, "%lab open"):
        raise error
    port = _port_of(text, container, words[0])
    engine_host = urlsplit(client.address).hostname
    if engine_host and engine_host not in _LOOPBACKS:
        url, state = _remote_url(engine_host, container, port), "warning"
        notes = [
            "this address is on the engine's machine; your browser must be able to reach it there"
        ]
    else:
        host_port = published_port(container, port) or _forwarded(
            notebook, client, str(container["Id"]), port
        )
        host_port = spare_ports(notebook.selection.paths).get(host_port, host_port)
        url, warning = _for_browser(host_port, host_name(str(container["Name"])))
        notes = [warning] if warning else []
        state = _link_state(host_port, warning)
        if state == "silent":
            if error := exit_error(client, name, "%lab open"):
                raise error
            cause = failure_at_port(container["Id"], port, notebook.selection)
            notes.append(cause.finding if cause else f"nothing answers at {name}:{port} yet")
    show("\n".join([url, *notes]) + "\n", _html(url, f"{name}:{port}", notes, state))
    return 0


def _open_forward(notebook: NotebookKernel, resource: str, port: str, options: list[str]) -> int:
    """Show the URL of a `kubectl port-forward` to TYPE/NAME. Raises CommandError."""
    note = "the link leads to one Pod: if it stops working, run this line again"
    local_port = _forward_port(resource, port, options)
    return _show_port(notebook, local_port, host_name(resource), f"{resource}:{port}", [note])


def _first_tcp_port(cluster: ClusterTarget, namespace: str, name: str) -> int:
    """Return a Service's first TCP port other than that of HTTPS. Raises CommandError."""
    with closing(cluster.client):
        service = cluster.client.get(f"/api/v1/namespaces/{namespace}/services/{name}")
    for port in service["spec"].get("ports") or ():
        if port["protocol"] == "TCP" and port["port"] != 443:
            return int(port["port"])
    raise CommandError(
        f"cannot open service {name}: it has no HTTP port",
        hint=f"%kubectl -n {quote(namespace)} get service {quote(name)}",
    )


def _open_service(notebook: NotebookKernel, service: str) -> int:
    """Show the URL of the first HTTP port of `[NAMESPACE/]NAME`. Raises CommandError."""
    from labkit.commands.lab.kube import service_urls

    namespace, _, name = service.rpartition("/")
    namespace = namespace or current_namespace(notebook.selection)
    if cluster := other_cluster(
        notebook.selection
    ):  # its nodes may be out of reach, but its API server is not
        port = _first_tcp_port(cluster, namespace, name)
        return _open_forward(notebook, f"service/{name}", str(port), ["-n", namespace])
    urls = service_urls(notebook.lab(), namespace, name)
    ports = [int(url.rpartition(":")[2]) for url in urls if url.startswith("http:")]
    if not ports:
        raise CommandError(
            f"cannot open service {service}: it has no HTTP port",
            hint=f"%lab kube service {quote(service)}",
        )
    return _show_port(notebook, ports[0], host_name(service), f"service/{service}", [])


def _swarm_ports(client: Client, name: str) -> dict[int, int] | None:
    """Map a Swarm service's TCP ports to published ones. Return None if there is no service."""
    from labkit.client import Client
    from labkit.client.node_contexts import node_address
    from labkit.commands.docker.swarm.routing import managers_elsewhere

    if urlsplit(client.address).hostname:
        return None  # a remote swarm's ports are not on this machine
    selection = client.selection
    addresses = [node_address(node["name"], selection.paths) for node in managers_elsewhere(client)]
    managers = [Client(selection, address) for address in addresses]
    for manager in managers or [client]:
        try:
            ports = manager.json("GET", f"/services/{name}")["Endpoint"].get("Ports") or []
        except LabkitError:
            continue
        return {
            port["TargetPort"]: port["PublishedPort"]
            for port in ports
            if port["Protocol"] == "tcp" and port.get("PublishedPort")
        }
    return None


def _open_swarm_service(
    notebook: NotebookKernel, name: str, text: str, ports: dict[int, int]
) -> int:
    """Show the URL of the port `text`, or of the first published one. Raises CommandError."""
    port = _port_number(text, name) if text else next(iter(ports), 80)
    if port not in ports:
        raise CommandError(
            f"cannot open service {name}: it does not publish port {port}",
            hint=f"%docker service update --publish-add {quote(str(port))} {quote(name)}",
        )
    return _show_port(notebook, ports[port], host_name(name), f"{name}:{port}", [])


def _show_port(notebook: NotebookKernel, port: int, host: str, title: str, notes: list[str]) -> int:
    """Show the URL of a port on the machine's loopback."""
    port = spare_ports(notebook.selection.paths).get(port, port)
    url, warning = _for_browser(port, host)
    if warning:
        notes.append(warning)
    state = _link_state(port, warning)
    if state == "silent":
        cause = failure_of(BROWSER, f"localhost:{port}", selection=notebook.selection)
        notes.append(f"nothing answers at {title} yet" + (f": {cause.finding}" if cause else ""))
    show("\n".join([url, *notes]) + "\n", _html(url, title, notes, state))
    return 0


def _remote_url(engine_host: str, container: dict[str, Any], port: int) -> str:
    """Return the URL of a port that a remote engine publishes. Raises CommandError."""
    host_port = _host_port(container, port, (*_ALL_ADDRESSES, engine_host))
    if host_port is None:
        raise CommandError(
            f"cannot open port {port}: the engine runs on {engine_host}, and does not publish the "
            "port at that address",
            hint=f"run the container with -p {port}, without an address",
        )
    authority = f"[{engine_host}]" if ":" in engine_host else engine_host
    return f"http://{authority}:{host_port}/"


def _port_number(text: str, target: str) -> int:
    number = text.removesuffix("/tcp")
    if not number.isdecimal() or not 0 < int(number) < 65536:
        raise InvalidParameter(f"{target}: '{text}' is not a TCP port", hint="%lab open web:80")
    return int(number)


def _port_of(text: str, container: dict[str, Any], target: str) -> int:
    if text:
        return _port_number(text, target)
    port_specs = [*(container["NetworkSettings"].get("Ports") or {})]
    port_specs += list(container["Config"].get("ExposedPorts") or {})
    ports = sorted({int(spec.partition("/")[0]) for spec in port_specs if spec.endswith("/tcp")})
    if len(ports) != 1:
        listed = ", ".join(map(str, ports)) or "none"
        raise InvalidParameter(
            f"which port of {target}? Its image and its flags name {listed}",
            hint=f"%lab open {quote(target)}:80",
        )
    return ports[0]


def published_port(found: dict[str, Any], port: int) -> int | None:
    """Return the host port that publishes `port`, from an inspect document, or None."""
    return _host_port(found, port, (*_ALL_ADDRESSES, *_LOOPBACKS))


def _host_port(container: dict[str, Any], port: int, addresses: tuple[str, ...]) -> int | None:
    for binding in (container["NetworkSettings"].get("Ports") or {}).get(f"{port}/tcp") or ():
        if binding.get("HostIp", "") in addresses:
            return int(binding["HostPort"])
    return None


def _forwarded(notebook: NotebookKernel, client: Client, identifier: str, port: int) -> int:
    if not client.is_local_lab:
        raise CommandError(
            f"port {port} is not published, and this engine is not the lab's",
            hint="run the container with -p, or unset DOCKER_HOST",
        )
    body = {"port": port}
    answer = notebook.lab().json("POST", f"/v1/containers/{identifier}/forward", body=body)
    return int(answer["port"])


def _link_state(port: int, warning: str) -> str:
    """Return whether the course panel opens a link (`ready`), diagnoses it or only shows it."""
    if not _answers(port):
        return "silent"
    return "warning" if warning else "ready"


def _answers(port: int) -> bool:
    """Return whether the port responds within two seconds, allowing for server startup."""
    return wait_until(lambda: _answers_now(port), _PROBE_TIMEOUT_S, every_s=0.1)


def _answers_now(port: int) -> bool:
    """Return whether a connection stays open; the forwarder closes it if nothing listens."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=_PROBE_TIMEOUT_S) as probe:
            probe.settimeout(_PROBE_TIMEOUT_S)
            probe.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return bool(probe.recv(1))
    except TimeoutError:
        return True  # the port is open but expects another protocol
    except OSError:
        return False


def host_name(container: str) -> str:
    """Return the `.localhost` host name for a container (RFC 6761, 6.3)."""
    label = re.sub(r"[^a-z0-9]+", "-", container.lower())[:63].strip("-")
    return f"{label or 'container'}.localhost"


def _for_browser(port: int, host: str) -> tuple[str, str]:
    """Return the URL to open and a warning about it, or ""."""
    from labkit.jupyter.magics.terminal import find_server

    if outside := relayed_port(port):
        # Older versions of Safari do not resolve NAME.localhost. JupyterLab is at 127.0.0.1.
        return f"http://localhost:{outside}/", ""
    plain = f"http://{host}:{port}/"
    try:
        server = find_server()
    except (LabkitError, ImportError):
        server = None
    is_remote = "JUPYTERHUB_SERVICE_PREFIX" in ENVIRONMENT or (
        server is not None and server.is_public
    )
    if server is None or not is_remote:
        return plain, ""
    if importlib.util.find_spec("jupyter_server_proxy") is None:
        return plain, (
            "this address is one of the machine that JupyterLab runs on; with "
            "`pip install jupyter-server-proxy` there, it opens in your browser too"
        )
    return f"{server.base}{ROUTE}/open/{port}/", ""


def _html(url: str, name: str, notes: list[str], state: str) -> str:
    link = escape(url, quote=True)
    label = escape(url if url.startswith("http") else f"{name} through Jupyter")
    text = "".join(f"<div class='lk-next'>{as_code(note)}</div>" for note in notes)
    return with_style(
        f"<div data-page='{state}'><b>{escape(name)}</b> &nbsp; "
        f"<a href='{link}' target='_blank' rel='noopener'>{label}</a></div>{text}"
    )


def _forward_port(resource: str, port: str, options: Sequence[str]) -> int:
    """Return a loopback port that leads to `port` of TYPE/NAME. Raises CommandError."""
    args = ("port-forward", *options, resource, f":{port}")
    # A forward stays with one pod, which may have been replaced since.
    if earlier := _forwards.pop(args, None):
        _stop_forward(earlier)
    with tempfile.TemporaryFile() as log:
        argv = [sys.executable, "-P", "-u", "-m", "labkit.cli", "kubectl", *args]
        process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        atexit.register(_stop_forward, process)

        def output() -> str:
            return os.pread(log.fileno(), 4096, 0).decode(errors="replace")

        wait_until(
            lambda: process.poll() is not None or " -> " in output(), _FORWARD_START_S, every_s=0.05
        )
        match = re.search(r"Forwarding from \S+:(\d+) -> ", output())
        if match is None:
            _stop_forward(process)
            raise CommandError(
                f"cannot open {resource}: {output().strip() or 'the cluster does not answer'}",
                hint="`%kubectl get services,pods` lists the names and ports; for a swarm's "
                "service, open its published port: `%lab open localhost:8080`",
            )
    _forwards[args] = process
    return int(match[1])


def _stop_forward(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()
