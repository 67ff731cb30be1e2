"""Check that a rootless container resolves a name and reaches a server outside the lab.

    as_user.py --mock-network python -m tests.tools.rootless.outbound

Both servers are mocks in a private network namespace. As on Ubuntu, /etc/resolv.conf names a stub
resolver on loopback, which containers cannot reach. pasta and slirp4netns are checked in turn.
"""

import http.server
import os
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import dns.message
import dns.rrset

from labkit.host.isolation.outbound import TOOLS
from tests.tools.rootless.as_user import MOCK_ADDRESS, link_programs


class Mirror(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"from the mirror")


def serve_dns(sock):
    while True:
        data, peer = sock.recvfrom(512)
        response = dns.message.make_response(dns.message.from_wire(data))
        question = response.question[0]
        if question.rdtype == dns.rdatatype.A:
            response.answer.append(dns.rrset.from_text(question.name, 60, "IN", "A", MOCK_ADDRESS))
        sock.sendto(response.to_wire(), peer)


def labkit(*arguments):
    argv = [sys.executable, "-m", "labkit.cli", *arguments]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=False).stdout


def check(tool, url):
    try:
        labkit("docker", "network", "create", tool)
        for network in ("bridge", tool):
            wget = ("busybox", "wget", "-T", "30", "-qO-", url)
            page = labkit("docker", "run", "--rm", "--network", network, *wget)
            assert page == "from the mirror", (network, page, labkit("doctor"))
    finally:
        labkit("down")


def main():
    mirror = http.server.HTTPServer((MOCK_ADDRESS, 0), Mirror)  # fails on any other network
    resolver = socket.socket(type=socket.SOCK_DGRAM)
    resolver.bind((MOCK_ADDRESS, 53))
    threading.Thread(target=mirror.serve_forever, daemon=True).start()
    threading.Thread(target=serve_dns, args=(resolver,), daemon=True).start()
    for tool in TOOLS:
        with tempfile.TemporaryDirectory() as directory:
            others = set(TOOLS) - {tool}
            os.environ["PATH"] = str(link_programs(Path(directory, "bin"), without=others))
            check(tool, f"http://mirror.test:{mirror.server_port}/")
        print(f"containers reach the mirror through {tool}")


if __name__ == "__main__":
    main()
