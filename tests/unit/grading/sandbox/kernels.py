"""The grader's kernel as an ordinary child process, for tests that need no sandbox."""

import os
import socket
import subprocess
import sys
from contextlib import closing, contextmanager
from tempfile import TemporaryDirectory

from labkit.grading.sandbox.session import ShellSession

_PROGRAM = """
import socket, sys
sys.modules["debugpy"] = None  # as in the zygote
from labkit.grading.sandbox.kernel import serve
serve(socket.socket(fileno=int(sys.argv[1])), int(sys.argv[2]))
"""


@contextmanager
def running_kernel(directory, output_bytes=1 << 16):
    """Provide the session of a kernel that works in `directory`."""
    ours, theirs = socket.socketpair()
    (out, stdout), (err, stderr) = os.pipe(), os.pipe()
    with (
        TemporaryDirectory() as home,
        closing(ShellSession(ours, out, err, output_bytes)) as session,
    ):
        process = subprocess.Popen(
            [sys.executable, "-P", "-c", _PROGRAM, str(theirs.fileno()), str(output_bytes)],
            cwd=directory,
            env={"PATH": os.defpath, "LANG": "C.UTF-8", "HOME": home, "TMPDIR": home},
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=stderr,
            pass_fds=[theirs.fileno()],
        )
        theirs.close()
        os.close(stdout)
        os.close(stderr)
        try:
            session.wait_ready(120)
            yield session
        finally:
            process.kill()
            process.wait()
