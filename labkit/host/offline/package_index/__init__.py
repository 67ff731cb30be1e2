"""The lab's package index: a caching proxy for pip, npm and apt in containers.

`sources` reads the host's pip and npm configuration, and `fetcher` downloads from those sources.
`cache` stores the files in LABKIT_HOME/catalog after verifying their hashes. `python` (PEP 503,
691), `node` and `debian` are the indexes. `wheels` and `repack` repackage what is installed on the
host. `distributions` mirrors the archives of Alpine, Debian and Ubuntu. `bundle` transfers the
cache to an offline machine.

With a network, containers install what the host would. Without one, they install what is cached or
installed on the host. No package is invented: an unknown name is an error.
"""

from __future__ import annotations

from labkit.base.lab.package_index import ADDRESS

INDEX = f"{ADDRESS}:3142"
"""The address of the index for containers on non-internal networks."""
