"""Run a command behind the mock internet, with a new lab, and report its pulls and bytes."""

import argparse
import os
import signal
import subprocess
import sys
from collections import Counter

from tests.support.online.images import PUBLISHED
from tests.support.online.internet import GATEWAY, mock_internet


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.support.online", description=__doc__)
    parser.add_argument("--image", action="append", choices=PUBLISHED, help="offer only these")
    parser.add_argument("--resolver", default=GATEWAY, help="the name server's address")
    parser.add_argument("--pull-limit", type=int, default=100, help="answer 429 after so many")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    with mock_internet(args.image or tuple(PUBLISHED), resolver=args.resolver) as internet:
        hub = internet.hub
        hub.pull_limit = args.pull_limit
        # The command receives Ctrl-C too, and needs the time to stop its lab.
        signal.signal(signal.SIGINT, lambda *_: None)
        status = subprocess.call(internet.command(*args.command, cwd=os.getcwd()), env=internet.env)
    counts = ", ".join(f"{name} {count}" for name, count in sorted(Counter(hub.pulls).items()))
    print(
        f"\n{len(hub.pulls)} counted pulls ({counts}); {hub.image_bytes / 1e6:.1f} MB of images, "
        f"{hub.package_bytes / 1e6:.1f} MB of packages",
        file=sys.stderr,
    )
    return status


if __name__ == "__main__":
    sys.exit(main())
