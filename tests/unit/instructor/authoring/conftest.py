"""`labkit exercise` is tested in the same classroom as `labkit grade`."""

from tests.unit.grading.conftest import classroom

__all__ = ["classroom"]
