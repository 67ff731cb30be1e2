"""Lives through random steps of a build on the kernel's overlayfs; `test_random_steps.py` runs it.

Every step changes files as programs in a container do, and its writable layer becomes a layer of
the next. What the step saw must be what the layers say, mounted and read without a mount.
"""

import contextlib
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from labkit.host.image.layers.diff import write_upper
from labkit.host.image.layers.union import UnionView
from tests.unit.host.image.trees import apply, archive, describe, opened

DEEDS = (
    "write",
    "write",
    "append",
    "mkdir",
    "mv",
    "mv",
    "rm",
    "anew",
    "cp",
    "link",
    "forge",
    "mode",
)
FORGED = ("user.overlay.opaque", "user.labkit.opaque", "user.labkit.whiteout")


def change(root: Path, rng: random.Random) -> str:
    """Do one thing to a tree; says what."""
    names = sorted(path.relative_to(root) for path in root.rglob("*") if not path.is_symlink())
    folders = [Path(), *(name for name in names if (root / name).is_dir())]
    files = [name for name in names if (root / name).is_file()]
    fresh = rng.choice(folders) / rng.choice("abcd")
    if len(fresh.parts) > 4:
        fresh = Path(fresh.parts[0])
    target = rng.choice(names or [Path("a")])
    operation = rng.choice(
        [
            "write",
            "write",
            "append",
            "mkdir",
            "mv",
            "mv",
            "rm",
            "anew",
            "cp",
            "link",
            "forge",
            "mode",
        ]
    )
    if operation == "write" and not (root / fresh).is_dir():
        (root / fresh).unlink(missing_ok=True)
        (root / fresh).write_text(str(rng.random()))
        return f"write {fresh}"
    if operation == "append" and files:
        file = rng.choice(files)
        with open(root / file, "a") as opened_file:
            opened_file.write("more")
        return f"append {file}"
    if operation == "mkdir" and not os.path.lexists(root / fresh):
        (root / fresh).mkdir()
        return f"mkdir {fresh}"
    if not os.path.lexists(root / target):
        return "nothing"
    inside = fresh == target or target in fresh.parents
    if operation == "mv" and not os.path.lexists(root / fresh) and not inside:
        subprocess.run(["mv", root / target, root / fresh], check=True)
        return f"mv {target} {fresh}"
    if operation == "rm":
        subprocess.run(["rm", "-rf", root / target], check=True)
        return f"rm {target}"
    if operation == "anew" and (root / target).is_dir():  # as dpkg unpacks a folder
        subprocess.run(["cp", "-a", root / target, root / "new"], check=True)
        subprocess.run(["rm", "-rf", root / target], check=True)
        os.rename(root / "new", root / target)
        return f"anew {target}"
    if operation == "cp" and not os.path.lexists(root / fresh) and not inside:
        subprocess.run(["cp", "-a", root / target, root / fresh], check=True)
        return f"cp {target} {fresh}"
    if operation == "link" and files and not os.path.lexists(root / fresh):
        file = rng.choice(files)
        os.link(root / file, root / fresh)
        return f"link {file} {fresh}"
    if operation == "forge":
        if (root / target).is_file():
            (root / target).write_text("")
            (root / target).chmod(0)
        for key in FORGED:
            os.setxattr(root / target, key, b"y")
        return f"forge {target}"
    (root / target).chmod(rng.choice([0o700, 0o755]))
    return f"mode {target}"


@contextlib.contextmanager
def mounted(options: str, target: Path) -> Iterator[None]:
    subprocess.run(["mount", "-t", "overlay", "overlay", "-o", options, target], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", target], check=True)


def run_seed(folder: Path, seed: int) -> None:
    """Build an image of four layers by random changes."""
    rng = random.Random(seed)
    for name in ("a/b", "c/d", "d"):
        (folder / "0" / name).mkdir(parents=True)
    for name in ("a/a", "a/b/a", "a/b/b", "c/a", "c/b", "d/a", "d/b"):
        (folder / "0" / name).write_text(name)
    layers, changes = [folder / "0"], []
    for number in range(1, 5):
        upper, work, merged = (folder / f"{number}{kind}" for kind in ("upper", "work", "merged"))
        for path in (upper, work, merged):
            path.mkdir()
        lowers = ":".join(map(str, layers))
        options = f"lowerdir={lowers},upperdir={upper},workdir={work}"
        with mounted(options, merged):
            changes.append([change(merged, rng) for _ in range(rng.randint(1, 5))])
            saw = _visible_tree(merged)
        story = f"seed {seed}: {changes}"
        with UnionView([upper, *layers]) as union:
            assert _names(union) == sorted(saw), f"the writable layer: {story}"
        with opened(upper) as fd:
            layer = archive(lambda writer, fd=fd: write_upper(fd, writer))
        apply(layer, folder / str(number), "overlay")
        layers.insert(0, folder / str(number))
        with UnionView(layers) as union:
            assert _names(union) == sorted(saw), f"the layers: {story}"
        with mounted("lowerdir=" + ":".join(map(str, layers)), merged):
            assert _visible_tree(merged) == saw, f"the next container: {story}"


def _names(union: UnionView) -> list[str]:
    """Every path of the tree, read without a mount."""
    paths, pending = [], [("", union.root)]
    while pending:
        path, folder = pending.pop()
        for name in union.names(folder):
            child = union.child(folder, name)
            paths.append(f"{path}{name}")
            if child.is_dir:
                pending.append((f"{path}{name}/", child))
    return sorted(paths)


def _visible_tree(root: Path) -> dict[str, tuple[object, ...]]:
    """What a container sees, without the marks that it forged: no layer keeps those."""
    description = describe(root)
    for entry in description.values():
        for key in FORGED:
            entry[5].pop(key, None)
    return description


for seed in range(int(sys.argv[1]), int(sys.argv[2])):
    scratch = Path(tempfile.mkdtemp())
    try:
        run_seed(scratch, seed)
    finally:
        shutil.rmtree(scratch)
