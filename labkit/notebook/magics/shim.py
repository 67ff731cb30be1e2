"""The `docker` program for magic lines that sh runs: `labkit docker`, with the lesson's labels."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from labkit.base.errors import LabkitError


def main(argv: Sequence[str] | None = None) -> int:
    """Run one docker command on the process's own stdin, stdout and stderr."""
    from pathlib import Path

    from labkit.notebook.magics.session import KernelSession
    from labkit.terminal.advised import run_docker
    from labkit.terminal.recorded import run_recorded

    arguments = list(sys.argv[1:] if argv is None else argv)

    def run() -> int:
        return run_docker(arguments, KernelSession().docker(), Path.cwd())

    try:
        return run_recorded(["docker", *arguments], run)
    except LabkitError as error:
        print(error, file=sys.stderr)
        if error.hint:
            print(f"try next: {error.hint}", file=sys.stderr)
        return error.exit_code
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        sys.stdout = None  # the pipe is closed; suppress the error at exit
        return 141
