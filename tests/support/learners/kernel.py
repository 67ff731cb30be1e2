"""The kernel driver of `labkit course check --run`, which the tests use too."""

from labkit.instructor.authoring.course.kernel import Kernel, Shown

__all__ = ["Kernel", "Shown"]
