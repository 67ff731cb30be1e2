"""The commands: labkit's `docker`, `compose` and `kubectl`, and its own.

Each declares its flags in a table, which magics, the terminal, completion and the manual share.
"""

from __future__ import annotations
