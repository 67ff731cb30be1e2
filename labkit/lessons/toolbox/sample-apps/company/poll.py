"""Request $URL once a second, and log the result."""

import os
import signal
import sys
import time
from urllib.request import urlopen

URL = os.environ["URL"]

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    try:
        with urlopen(URL, timeout=2) as reply:
            print(f"GET {URL}: {reply.read().decode().strip()}")
    except OSError as error:
        print(f"GET {URL} failed: {error}")
    time.sleep(1)
