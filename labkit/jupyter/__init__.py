"""labkit inside Jupyter: the kernel's `magics`, the `server` extension, and JupyterLab's.

`editing` completes and checks manifests, Compose files and Dockerfiles in the editor.

A magic parses its line, calls a lower package and displays the result. Whatever a terminal needs
too belongs in that lower package.
"""

from __future__ import annotations
