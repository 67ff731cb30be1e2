"""The platform that nodes report unless they are given another one."""

from __future__ import annotations

import os
from typing import Final

DEFAULT_PLATFORM: Final = "linux/arm64" if os.uname().machine == "aarch64" else "linux/amd64"
