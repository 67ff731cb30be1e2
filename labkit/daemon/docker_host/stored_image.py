"""A program that reads images from the store of a lab whose daemon is not running."""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.host.image.store.image_store import ImageStore


def main() -> None:
    """Write the names and IDs of stored images, or their archive. The store is only read."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", choices=("ids", "archive"))
    parser.add_argument("images", nargs="+")
    args = parser.parse_args()
    data = LabPaths.from_environment().host_data("default")  # noqa: TID251 - an entrance
    try:
        with (
            tempfile.TemporaryDirectory() as root,
            closing(ImageStore(Path(root), shared=[data])) as store,
        ):
            if args.output == "ids":
                for name in args.images:
                    with suppress(LabkitError):
                        print(name, store.get(name).id)
            else:
                from labkit.host.image.save_load import save  # it imports aiohttp

                save(store, args.images, sys.stdout.buffer.write)
    except LabkitError as error:
        sys.exit(error.message)


if __name__ == "__main__":
    main()
