"""Layers and trees in one line, such as `etc/ etc/motd=hello sh->bash etc/.wh.old`.

`NAME/` is a directory, `NAME=TEXT` a file with content, `NAME->TARGET` a symbolic link, and
`NAME=>OTHER` a hard link. Any other word is an empty file.
"""

from pathlib import Path

from labkit.host.image.layers.union import UnionView
from labkit.host.image.tar.entry import TarEntry
from tests.unit.host.image.trees import apply, members


def entry(word: str) -> TarEntry | tuple[TarEntry, bytes]:
    if word.endswith("/"):
        return TarEntry(word.rstrip("/"), "dir", 0o755)
    for arrow, kind in (("->", "symlink"), ("=>", "link")):
        name, is_link, target = word.partition(arrow)
        if is_link:
            return TarEntry(name, kind, link=target)
    name, _, text = word.partition("=")
    return TarEntry(name), text.encode()


def layer(listing: str | list[TarEntry]) -> bytes:
    """Return the archive of a listing, or of entries that a listing cannot express."""
    return members(*(map(entry, listing.split()) if isinstance(listing, str) else listing))


def unpack(root: Path, listings: list, deletions: str = "overlay") -> list[Path]:
    """Apply layers from the lowest up, and return their directories, the topmost first.

    With `merge`, all go into one directory.
    """
    root.mkdir(exist_ok=True)
    directories = []
    for number, listing in enumerate(listings):
        directory = root / str(number if deletions == "overlay" else 0)
        apply(layer(listing), directory, deletions)
        if directory not in directories:
            directories.insert(0, directory)
    return directories


def visible(directories: list[Path]) -> str:
    """Return the listing of what a container on these layers sees. Links are followed."""
    words = []
    with UnionView(directories) as union:
        pending = [("", union.root)]
        while pending:
            prefix, directory = pending.pop()
            for name in union.names(directory):
                child, path = union.child(directory, name), prefix + name
                if child.is_dir:
                    words.append(f"{path}/")
                    pending.append((f"{path}/", child))
                else:
                    text = union.read(path).decode()
                    words.append(f"{path}={text}" if text else path)
    return " ".join(sorted(words))
