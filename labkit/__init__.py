"""labkit: a Jupyter teaching lab with real containers.

Each package's docstring says what belongs in it. To follow a student's work to its mark, read those
of `lessons.recording`, `grading.handin`, `grading` and `instructor.gradebook`, in that order.

Importing this package is cheap on purpose; everything heavier is loaded on first use.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.version import __version__

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.testbed import testbed as testbed
    from labkit.lessons.toolbox.box import Box as Box
    from labkit.lessons.toolbox.iproute import IPRoute as IPRoute
    from labkit.lessons.toolbox.ports import free_port as free_port
    from labkit.lessons.toolbox.samples import SAMPLES as SAMPLES
    from labkit.lessons.toolbox.samples import sample as sample
    from labkit.lessons.toolbox.scratch import scratch_directory as scratch_directory
    from labkit.lessons.toolbox.workdir import workdir as workdir
    from labkit.lessons.tutor.parts import learn as learn
    from labkit.lessons.tutor.parts import part as part
    from labkit.lessons.tutor.predictions import outcome as outcome
    from labkit.lessons.tutor.predictions import predict as predict
    from labkit.records.course.answers import record as answer
    from labkit.views.transfer import transfer as transfer

__all__ = [
    "SAMPLES",
    "Box",
    "IPRoute",
    "__version__",
    "answer",
    "free_port",
    "learn",
    "load_ipython_extension",
    "outcome",
    "part",
    "predict",
    "sample",
    "scratch_directory",
    "testbed",
    "transfer",
    "unload_ipython_extension",
    "workdir",
]


def load_ipython_extension(ipython: InteractiveShell) -> None:
    """Register the magics (`%load_ext labkit`)."""
    from labkit.jupyter.magics import load_ipython_extension as load

    load(ipython)


def unload_ipython_extension(ipython: InteractiveShell) -> None:
    """Remove the magics (`%unload_ext labkit`)."""
    from labkit.jupyter.magics import unload_ipython_extension as unload

    unload(ipython)


_LAZY_EXPORTS = {
    "Box": ("labkit.lessons.toolbox.box", "Box"),
    "IPRoute": ("labkit.lessons.toolbox.iproute", "IPRoute"),
    "SAMPLES": ("labkit.lessons.toolbox.samples", "SAMPLES"),
    "answer": ("labkit.records.course.answers", "record"),
    "free_port": ("labkit.lessons.toolbox.ports", "free_port"),
    "learn": ("labkit.lessons.tutor.parts", "learn"),
    "part": ("labkit.lessons.tutor.parts", "part"),
    "outcome": ("labkit.lessons.tutor.predictions", "outcome"),
    "predict": ("labkit.lessons.tutor.predictions", "predict"),
    "sample": ("labkit.lessons.toolbox.samples", "sample"),
    "scratch_directory": ("labkit.lessons.toolbox.scratch", "scratch_directory"),
    "testbed": ("labkit.jupyter.testbed", "testbed"),
    "transfer": ("labkit.views.transfer", "transfer"),
    "workdir": ("labkit.lessons.toolbox.workdir", "workdir"),
}


def __getattr__(name: str) -> Any:
    if name not in _LAZY_EXPORTS:
        raise AttributeError(f"module 'labkit' has no attribute {name!r}")
    from importlib import import_module

    module, attribute = _LAZY_EXPORTS[name]
    return getattr(import_module(module), attribute)


def __dir__() -> list[str]:
    """Offer the public names to Tab, without the subpackages that happen to be imported."""
    return [name for name in __all__ if not name.endswith("_ipython_extension")]
