"""The image store's fixtures, which stand-in images are built into."""

from tests.unit.host.image.conftest import make_image, no_descriptor_leaks, silent, store

__all__ = ["make_image", "no_descriptor_leaks", "silent", "store"]
