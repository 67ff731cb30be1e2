"""A build context that the builder fetches itself: `POST /build?remote=`.

A git repository is cloned, an archive behind a URL is the context, and any other text is a
Dockerfile without a context. Reference: Docker Engine API, "Build an image", `remote`.
"""

from __future__ import annotations

from pathlib import Path

from labkit.base.dockerapi.git_context import checkout, is_git_url
from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import DOCKERFILE_BYTES_MAX
from labkit.host.image.builder.ports import Fetcher
from labkit.host.image.builder.source_trees import SpooledTree, tree_from_directory
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.tar.entry import TarEntry

# The magic numbers of gzip, bzip2, xz and zstd. A plain tar file has its own at offset 257.
_ARCHIVES = (b"\x1f\x8b", b"BZh", b"\xfd7zXZ\0", b"\x28\xb5\x2f\xfd")


def remote_tree(remote: str, fetch: Fetcher, scratch: Path) -> SpooledTree:
    """Fetch the context that `remote` names. Blocking. Raises InvalidParameter."""
    download_dir = scratch / "remote"
    download_dir.mkdir()
    try:
        if is_git_url(remote):
            return tree_from_directory(checkout(remote, download_dir), scratch, leave_out=".git")
        if not remote.startswith(("http://", "https://")):
            raise InvalidParameter(
                f"unable to prepare context: {remote} is not a git or HTTP(S) URL"
            )
        fetched = fetch(remote, download_dir)
        with open(fetched.path, "rb") as file:
            head = file.read(512)
            file.seek(0)
            if head.startswith(_ARCHIVES) or head[257:262] == b"ustar":
                return SpooledTree.from_tar(file, scratch)
            text = file.read(DOCKERFILE_BYTES_MAX + 1)
        if len(text) > DOCKERFILE_BYTES_MAX:
            raise InvalidParameter(f"{remote} is neither an archive nor a Dockerfile")
        tree = SpooledTree(scratch)
        tree.add("Dockerfile", TarEntry("Dockerfile", size=len(text)), [(0, text)])
        return tree
    finally:
        discard_tree(download_dir)
