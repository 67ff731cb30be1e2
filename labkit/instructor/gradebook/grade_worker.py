"""`labkit grade` as the review page's child. It stops at the end of stdin, so with the page."""

from __future__ import annotations

import os
import signal
import sys
import threading

from labkit.client.selection import Selection
from labkit.instructor.gradebook.grade_cli import main


def _stop_at_end_of_input() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    threading.Thread(target=_stop_at_end_of_input, daemon=True).start()
    sys.exit(main(sys.argv[1:], Selection.from_environment()))  # noqa: TID251 - an entrance
