"""Write down what the real docker client does in the cases of build_kit.py.

Run it by hand where Docker's client 28 is installed, and read the diff before committing it:
`python -m tests.unit.commands.docker.record_builds`.
"""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent

from tests.unit.commands.docker.build_kit import CASES, run_case  # noqa: E402


def real(
    args: list[str], given: bytes, cwd: Path, environment: dict[str, str]
) -> tuple[int, bytes, bytes]:
    result = subprocess.run(
        ["docker", *args],
        input=given,
        capture_output=True,
        env=environment,
        cwd=cwd,
        timeout=30,
        check=False,
    )
    return result.returncode, result.stdout, result.stderr


def main() -> None:
    recorded = {case: run_case(case, options, real) for case, options in CASES}
    text = json.dumps(recorded, indent=1, ensure_ascii=False, sort_keys=True)
    (HERE / "build_transcripts.json").write_text(f"{text}\n")


if __name__ == "__main__":
    main()
