"""`python report.py COUNT` writes the COUNT best sellers of sales.txt to report.txt."""

import sys
from pathlib import Path

lines = Path("sales.txt").read_text().splitlines(keepends=True)
lines.sort(key=lambda line: int(line.split()[0]), reverse=True)
Path("report.txt").write_text("".join(lines[: int(sys.argv[1])]))
