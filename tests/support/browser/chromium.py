#!/usr/bin/env python3
"""Run the browser in $BROWSER_PROGRAM so that it cannot watch the machine's interfaces.

When an address appears or goes, Chromium fails its pending requests with ERR_NETWORK_CHANGED, also
those to 127.0.0.1, which JupyterLab may need for loading. Each rootful lab of a parallel test adds
such an address. Without a netlink socket, Chromium assumes that it is online.
"""

import ctypes
import errno
import os
import socket
import struct
import sys

SOCKET_CALLS = {"x86_64": 41, "aarch64": 198}
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
FAIL, ALLOW = 0x50000, 0x7FFF0000
PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS = 22, 2, 38


def refuse_route_sockets(socket_call):
    """Install a seccomp filter. It loads the call's number, then its first and third argument."""
    program = [
        (LOAD, 0, 0, 0),
        (JUMP_IF_EQUAL, 0, 5, socket_call),
        (LOAD, 0, 0, 16),
        (JUMP_IF_EQUAL, 0, 3, socket.AF_NETLINK),
        (LOAD, 0, 0, 32),
        (JUMP_IF_EQUAL, 0, 1, socket.NETLINK_ROUTE),
        (RETURN, 0, 0, FAIL | errno.EAFNOSUPPORT),
        (RETURN, 0, 0, ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *row) for row in program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, header):
        raise OSError(ctypes.get_errno(), "cannot install the seccomp filter")


if __name__ == "__main__":
    browser = os.environ["BROWSER_PROGRAM"]
    # Only root's labs add addresses, and a user's browser from snap needs new privileges to start.
    if os.geteuid() == 0 and os.uname().machine in SOCKET_CALLS:
        refuse_route_sockets(SOCKET_CALLS[os.uname().machine])
    os.execv(browser, [browser, *sys.argv[1:]])
