"""The far end of the tests' network: a router in its own namespace, which leads nowhere.

    python -m tests.support.uplink_router MACHINE_NAMESPACE_FD '{"pypi.org": [443]}'

`uplink` starts it in the tests' namespace. It answers at the addresses in /etc/resolv.conf,
knows only the given servers, and relays connections to those through the machine's network. It
prints their addresses when it is ready, and exits when its input is closed.
"""

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import threading
from ipaddress import ip_address
from pathlib import Path

from labkit.base.linux.syscalls import CLONE_NEWNET, setns, unshare
from labkit.host.network.dns import wire

GATEWAY, ADDRESS = "192.0.2.1", "192.0.2.2"


def ip(*commands):
    script = "\n".join(commands)
    result = subprocess.run(
        ["ip", "-batch", "-"], input=script, text=True, capture_output=True, check=False
    )
    if result.returncode:
        raise OSError(result.stderr)


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def answer_queries(sock, addresses):
    while True:
        query, peer = sock.recvfrom(4096)
        with contextlib.suppress(wire.DnsError, OSError):
            question = wire.read_question(query)
            address = addresses.get(question.name)
            records = []
            if address and question.kind == wire.A:
                records = [wire.address_record(ip_address(address))]
            code = wire.NOERROR if address else wire.NXDOMAIN
            sock.sendto(wire.answer(question, code, records), peer)


def copy(source, destination):
    with contextlib.suppress(OSError):
        destination.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 18):
            destination.sendall(data)
    with contextlib.suppress(OSError):
        destination.shutdown(socket.SHUT_WR)


def relay(client, server):
    with client, contextlib.suppress(OSError), socket.create_connection(server) as upstream:
        upload = threading.Thread(target=copy, args=(client, upstream), daemon=True)
        upload.start()
        copy(upstream, client)
        upload.join()


def accept_connections(listener, server, machine):
    setns(machine, CLONE_NEWNET)
    while True:
        in_background(relay, listener.accept()[0], server)


def start(machine, servers):
    """Connect this namespace to a new one, serve there, and return the servers' addresses."""
    addresses = {name: f"198.51.100.{number}" for number, name in enumerate(servers, 101)}
    settings = Path("/etc/resolv.conf").read_text()
    resolvers = set(re.findall(r"(?m)^nameserver\s+([\d.]+)\s*$", settings)) or {"127.0.0.1"}
    stubs = {address for address in resolvers if ip_address(address).is_loopback}

    def serve_dns(address):
        sock = socket.socket(type=socket.SOCK_DGRAM)
        sock.bind((address, 53))
        in_background(answer_queries, sock, addresses)

    tests = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    unshare(CLONE_NEWNET)
    ip(
        "link set lo up",
        f"link add name router up type veth peer name lan netns /proc/{os.getpid()}/fd/{tests}",
        f"address add {GATEWAY}/24 dev router",
        *(f"address replace {own}/32 dev lo" for own in (*resolvers - stubs, *addresses.values())),
    )
    # Other addresses are then reported as unreachable, instead of timing out.
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    for address in resolvers - stubs:
        serve_dns(address)
    for name, ports in servers.items():
        for port in ports:
            listener = socket.create_server((addresses[name], port))
            in_background(accept_connections, listener, (name, port), machine)
    setns(tests, CLONE_NEWNET)
    ip(
        "link set lo up",
        # An IPv6 address would appear a moment later, and make a browser abort its requests.
        *(["link set lan addrgenmode none"] if os.path.exists("/proc/sys/net/ipv6") else []),
        "link set lan up",
        f"address add {ADDRESS}/24 dev lan",
        f"route add default via {GATEWAY}",
    )
    for address in stubs:
        serve_dns(address)
    return addresses


if __name__ == "__main__":
    try:
        print(json.dumps(start(int(sys.argv[1]), json.loads(sys.argv[2]))), flush=True)
    except OSError as error:
        print(error)
    else:
        sys.stdin.read()
