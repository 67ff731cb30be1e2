"""A program that reads an image from the store of a lab whose daemon is not running."""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.host.image.save_load import save
from labkit.host.image.store.image_store import ImageStore


def main() -> None:
    """Write an image's ID, or its `docker save` archive, to stdout. The store is only read."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", choices=("id", "archive"))
    parser.add_argument("image")
    args = parser.parse_args()
    data = LabPaths.from_environment().host_data("default")  # noqa: TID251 - an entrance
    try:
        with (
            tempfile.TemporaryDirectory() as root,
            closing(ImageStore(Path(root), shared=[data])) as store,
        ):
            if args.output == "id":
                print(store.get(args.image).id)
            else:
                save(store, [args.image], sys.stdout.buffer.write)
    except LabkitError as error:
        sys.exit(error.message)


if __name__ == "__main__":
    main()
