"""Control the mock internet from a command that runs behind it, as any user.

python -m tests.support.online.control [cut | connect | pull_limit=N | bytes_per_s=N
                                       | blocked_host=HOST | move_tags | list_age_days=N]

Without an argument it prints the pulls, bytes and requests so far, as JSON.
"""

import json
import os
import socket
import sys

SOCKET_VARIABLE = "MOCK_INTERNET"


def is_behind_mock():
    return SOCKET_VARIABLE in os.environ


def control(command=""):
    """Send a command, and return the fields of `servers.Hub`."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.connect(os.environ[SOCKET_VARIABLE])
        sock.sendall(command.encode() + b"\n")
        with sock.makefile() as response:
            return json.load(response)


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        control(argument)
    if not sys.argv[1:]:
        print(json.dumps(control(), indent=1))
