"""The kernel driver of `labkit course check --run`, which the tests use too."""

from labkit.authoring.course.kernel import Kernel, Shown

__all__ = ["Kernel", "Shown"]
