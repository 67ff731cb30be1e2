from tests.unit.grading.conftest import classroom

__all__ = ["classroom"]
