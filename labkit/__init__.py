"""labkit: a Jupyter teaching lab with real containers.

Importing this package is cheap on purpose; everything heavier is loaded on first use.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit._compat import install
from labkit.base.version import __version__

if TYPE_CHECKING:
    from labkit.notebook.common.answers import record as answer
    from labkit.notebook.course.box import Box as Box
    from labkit.notebook.course.iproute import IPRoute as IPRoute
    from labkit.notebook.course.parts import learn as learn
    from labkit.notebook.course.parts import part as part
    from labkit.notebook.course.ports import free_port as free_port
    from labkit.notebook.course.predictions import outcome as outcome
    from labkit.notebook.course.predictions import predict as predict
    from labkit.notebook.course.workdir import workdir as workdir
    from labkit.notebook.widgets.transfer import transfer as transfer

__all__ = [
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
    "transfer",
    "unload_ipython_extension",
    "workdir",
]

install()


def load_ipython_extension(ipython: Any) -> None:
    """Register the magics (`%load_ext labkit`)."""
    from labkit.notebook.magics import load_ipython_extension as load

    load(ipython)


def unload_ipython_extension(ipython: Any) -> None:
    """Remove the magics (`%unload_ext labkit`)."""
    from labkit.notebook.magics import unload_ipython_extension as unload

    unload(ipython)


_LAZY_EXPORTS = {
    "Box": ("labkit.notebook.course.box", "Box"),
    "IPRoute": ("labkit.notebook.course.iproute", "IPRoute"),
    "answer": ("labkit.notebook.common.answers", "record"),
    "free_port": ("labkit.notebook.course.ports", "free_port"),
    "learn": ("labkit.notebook.course.parts", "learn"),
    "part": ("labkit.notebook.course.parts", "part"),
    "outcome": ("labkit.notebook.course.predictions", "outcome"),
    "predict": ("labkit.notebook.course.predictions", "predict"),
    "transfer": ("labkit.notebook.widgets.transfer", "transfer"),
    "workdir": ("labkit.notebook.course.workdir", "workdir"),
}


def __getattr__(name: str) -> Any:
    if name not in _LAZY_EXPORTS:
        raise AttributeError(f"module 'labkit' has no attribute {name!r}")
    from importlib import import_module

    module, attribute = _LAZY_EXPORTS[name]
    return getattr(import_module(module), attribute)
