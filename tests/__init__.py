from pathlib import Path

# `python -m tests.build_mutations` and its like were documented before the tools had a directory.
__path__.append(str(Path(__file__).with_name("tools")))
