"""Archives of whole directory trees, for comparing them."""

from labkit.host.image.layers.diff import TreeArchiver
from labkit.host.image.layers.walk import walk
from labkit.host.image.tar.writer import TarWriter


def write_tree(root_fd: int, writer: TarWriter) -> None:
    """Write a whole tree, with every name unchanged and no whiteouts."""
    archiver = TreeArchiver(writer)
    for path, status, dir_fd, name in walk(root_fd):
        archiver.add(path, status, dir_fd, name)
