"""Only what has changed is sent, and the builder still gets the directory as it is."""

import io
import os
import random
import time
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.commands.docker.image import build_context
from labkit.host.image.builder import context_cache
from labkit.host.image.builder.context_cache import ContextCache
from labkit.host.image.builder.source_trees import SpooledTree


class Uploads:
    """Builds of one directory, as far as the reading of their context."""

    def __init__(self, root: Path) -> None:
        self.root, self.directory, self.cache = root, root / "app", ContextCache()
        self.directory.mkdir()
        (self.directory / "Dockerfile").write_text("FROM scratch\n")
        self.sent = b""

    def archive(self, offer=None) -> tuple[bytes, int]:
        sizes = []
        context = build_context.local_context(self.directory, self.directory)
        return b"".join(build_context.archive(context, sizes.append, offer)), sum(sizes)

    def offer(self) -> build_context.Offer:
        response = self.cache.offer("app")
        return build_context.Offer(response["name"], response["stamps"])

    async def check(self, offer=None) -> None:
        """Upload the changes, and compare the result with that of a whole upload."""
        offer = offer or self.offer()
        self.sent, size = self.archive(offer)
        whole, whole_size = self.archive()
        tree = await self.cache.read(io.BytesIO(self.sent), self.root, "app", offer.name)
        assert listing(tree) == listing(SpooledTree.from_tar(io.BytesIO(whole), self.root))
        assert size == whole_size


def listing(tree: SpooledTree):
    nodes = [tree.node_at(path) for path in tree.paths()]
    rows = [(node.entry, tree.digest(node), list(tree.content(node))) for node in nodes]
    tree.close()
    return rows


@pytest.fixture
def uploads(tmp_path):
    uploads = Uploads(tmp_path)
    yield uploads
    uploads.cache.close()


@pytest.fixture
def short_tick(monkeypatch):
    """Return a function that waits until all edits count as settled."""
    monkeypatch.setattr(build_context, "_TICK_NS", 15_000_000)
    return lambda: time.sleep(0.02)


async def test_an_unchanged_file_is_not_sent_again(uploads, short_tick):
    (uploads.directory / "library").write_text("old and large")
    (uploads.directory / "main").write_text("first")
    short_tick()
    await uploads.check()
    (uploads.directory / "main").write_text("second")
    await uploads.check()
    assert b"second" in uploads.sent
    assert b"old and large" not in uploads.sent
    uploads.cache.clear()
    await uploads.check()
    assert b"old and large" in uploads.sent


async def test_a_file_is_not_held_while_an_edit_could_leave_its_times_alone(uploads, monkeypatch):
    monkeypatch.setattr(build_context, "_TICK_NS", 10**12)
    await uploads.check()
    assert uploads.offer().held == {}


async def test_an_edit_that_restores_size_and_mtime_is_sent(uploads, short_tick):
    path = uploads.directory / "main"
    for text in ("aaa", "bbb"):
        path.write_text(text)
        os.utime(path, (1000, 1000))
        short_tick()
        await uploads.check()
        assert text.encode() in uploads.sent


@pytest.mark.parametrize("seed", range(3))
async def test_any_series_of_changes_gives_the_same_context(uploads, short_tick, seed):
    rng = random.Random(seed)
    (uploads.directory / "sub").mkdir()
    names = ("a", "b", "ü", "l" * 120, os.fsdecode(b"\xff"), "sub/a", "sub/b")
    for _ in range(15):
        for _ in range(3):
            path, other = (uploads.directory / name for name in rng.sample(names, 2))
            action = rng.choice(["write", "write", "chmod", "link", "symlink", "rename", "remove"])
            is_file = path.is_file() and not path.is_symlink()
            if action == "chmod" and is_file:
                path.chmod(rng.choice([0o600, 0o644, 0o755]))
            elif action == "rename" and is_file:
                path.rename(other)
            elif action == "link" and is_file:
                other.unlink(missing_ok=True)
                other.hardlink_to(path)
            elif action in ("symlink", "remove") or not is_file:
                path.unlink(missing_ok=True)
            if action == "symlink":
                path.symlink_to(other.name)
            elif action == "write":
                path.write_bytes(rng.randbytes(rng.choice([0, 3, 3, 40_000])))
        (uploads.directory / ".dockerignore").write_text(rng.choice(["", "", "a", "sub\n!sub/b"]))
        short_tick()
        await uploads.check()


async def test_an_offer_outlasts_other_builds_and_a_prune(uploads, short_tick):
    short_tick()
    await uploads.check()
    offer = uploads.offer()
    await uploads.check()
    uploads.cache.clear()
    await uploads.check(offer)
    assert b"FROM" not in uploads.sent
    with pytest.raises(Conflict, match="no longer holds"):
        await uploads.check(offer)


async def test_a_file_that_was_neither_offered_nor_sent_is_an_error(uploads, short_tick):
    short_tick()
    await uploads.check()
    stamps = uploads.offer().held
    uploads.cache.clear()
    with pytest.raises(InvalidParameter, match="Dockerfile was not sent"):
        await uploads.check(build_context.Offer(uploads.offer().name, stamps))


async def test_a_context_beyond_the_limit_is_built_but_not_held(uploads, short_tick, monkeypatch):
    monkeypatch.setattr(context_cache, "_BYTES_MAX", 5)
    short_tick()
    await uploads.check()
    assert uploads.offer().held == {}
