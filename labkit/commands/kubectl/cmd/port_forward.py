"""The `kubectl port-forward` command, which forwards local ports to a pod."""

from __future__ import annotations

import contextlib
import select
import socket
import threading

from labkit.base.errors import CommandError, LabkitError
from labkit.base.network.local_peer import is_admitted
from labkit.base.types import JsonDict
from labkit.commands.browser_links import link_urls
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.pod_selection import pods_of

COMMANDS = (
    Command(
        "port-forward",
        "TYPE/NAME [LOCAL:]REMOTE...",
        "Forward local ports to a pod",
        "cmd.port_forward:port_forward",
        operands=(2, None),
        flags="""\
    --address strings | The local addresses to listen on; 127.0.0.1 if not set
""",
    ),
)


_CHUNK = 1 << 15


def _target(call: Call) -> tuple[JsonDict, JsonDict | None]:
    """Return the target pod, and the Service if the argument named one."""
    reference = call.args[0] if "/" in call.args[0] else f"pod/{call.args[0]}"
    kind, name = call.single_resource([reference])
    target = call.client.get(kind.path(call.namespace, name))
    if kind.plural == "pods":
        return target, None
    pods = pods_of(call, target)
    if not pods:
        raise CommandError(f"error: {reference} has no pods")
    return pods[0], target if kind.plural == "services" else None


def _container_port(port: str, pod: JsonDict, service: JsonDict | None) -> int:
    """Resolve a port number, port name or Service port to the pod's port number."""
    named_ports = {
        declared.get("name"): declared["containerPort"]
        for container in pod["spec"]["containers"]
        for declared in container.get("ports") or ()
    }
    if service is not None:
        for service_port in service["spec"]["ports"]:
            if port in (str(service_port["port"]), service_port.get("name")):
                port = str(service_port.get("targetPort", service_port["port"]))
                break
        else:
            raise CommandError(
                f"error: Service {service['metadata']['name']} does not have a service port {port}"
            )
    if port in named_ports:
        return int(named_ports[port])
    if not port.isdigit():
        name = pod["metadata"]["name"]
        raise CommandError(f"error: Pod '{name}' does not have a named port '{port}'")
    return int(port)


def port_forward(call: Call) -> int:
    """Run `kubectl port-forward`."""
    pod, service = _target(call)
    metadata = pod["metadata"]
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/portforward"
    listeners: dict[socket.socket, int] = {}
    with contextlib.ExitStack() as stack:
        for mapping in call.args[1:]:
            local, colon, remote = mapping.rpartition(":")
            port = _container_port(remote, pod, service)
            for address in call.flags["address"] or ["127.0.0.1"]:
                address = "127.0.0.1" if address == "localhost" else address
                local_port = int(local or 0) if colon else int(remote)
                try:
                    listener = socket.create_server((address, local_port))
                except OSError as error:
                    raise CommandError(
                        f"error: unable to listen on port {local_port}: {error.strerror}",
                        hint="omit the local port to get a free one, as in :80",
                    ) from None
                listeners[stack.enter_context(listener)] = port
                call.out(f"Forwarding from {address}:{listener.getsockname()[1]} -> {port}")
                link_urls(
                    call.surface,
                    [f"http://localhost:{listener.getsockname()[1]}"],
                    call.selection.paths,
                )
        while True:
            for listener in select.select(list(listeners), [], [])[0]:
                connection, _ = listener.accept()
                if not is_admitted(listener, connection):
                    connection.close()
                    continue
                port = listeners[listener]
                call.out(f"Handling connection for {listener.getsockname()[1]}")
                thread = threading.Thread(
                    target=_forward_connection, args=(call, path, connection, port), daemon=True
                )
                thread.start()


def _forward_connection(call: Call, path: str, connection: socket.socket, port: int) -> None:
    """Relay one local connection over a WebSocket.

    Channel 0 carries data and channel 1 errors; each starts with the two-byte port number.
    """
    with connection:
        try:
            websocket = call.client.socket(path, {"ports": port}, ("v4.channel.k8s.io",))
        except LabkitError as error:
            call.warn(error.message)
            return

        def send() -> None:
            with contextlib.suppress(OSError):
                while data := connection.recv(_CHUNK):
                    websocket.send(b"\0" + data)

        threading.Thread(target=send, daemon=True).start()
        opened_channels = set()
        with contextlib.suppress(OSError):
            while (message := websocket.receive()) is not None:
                channel, data = message[0], message[1:]
                if channel not in opened_channels:
                    opened_channels.add(channel)
                    data = data[2:]
                if channel == 0 and data:
                    connection.sendall(data)
                elif data:
                    call.warn(f"error: {data.decode(errors='replace')}")
        # Closing alone sends no end of stream while the other thread is blocked in `recv`.
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
        websocket.close()
