"""debugpy's adapter process, with listeners that admit only its user."""

import runpy

from labkit.jupyter.private_debugger import make_listeners_private

if __name__ == "__main__":
    make_listeners_private()
    runpy.run_module("debugpy.adapter", run_name="__main__")
