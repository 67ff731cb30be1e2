"""Run a command on a lab host that has no daemon."""

import os
import subprocess

from labkit.host.isolation.anchor import host_command


def run_on_host(host, argv, *, cwd="/", **options):
    """Start the command in a new session. The options are those of `subprocess.Popen`."""
    command, fds = host_command(host, argv, cwd=cwd)
    try:
        return subprocess.Popen(command, pass_fds=fds, start_new_session=True, **options)
    finally:
        for fd in fds:
            os.close(fd)
