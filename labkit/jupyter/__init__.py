"""labkit inside Jupyter: the kernel's `magics`, and the server and JupyterLab extensions.

A magic parses its line, calls a lower package and displays the result. Whatever a terminal needs
too belongs in that lower package.
"""

from __future__ import annotations
