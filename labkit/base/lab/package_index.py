"""The names by which the network, clients and the grader know the lab's package index."""

from labkit.base.network.address_ranges import PACKAGE_INDEX

ADDRESS = str(PACKAGE_INDEX.network_address)
"""On each lab host's loopback interface, in a range that the internet does not route (RFC 2544)."""

PYPI_SERVERS = ("pypi.org", "files.pythonhosted.org")
NPM_SERVERS = ("registry.npmjs.org", "registry.yarnpkg.com")
DISTRIBUTION_SERVERS = (
    "dl-cdn.alpinelinux.org",
    "deb.debian.org",
    "security.debian.org",
    "archive.ubuntu.com",
    "ports.ubuntu.com",
    "security.ubuntu.com",
)
PUBLIC_SERVERS = (*PYPI_SERVERS, *NPM_SERVERS, *DISTRIBUTION_SERVERS)
"""The servers that official images install from. The index answers under these names too."""

RELAY_VARIABLE = "LABKIT_PACKAGE_RELAY"
"""The variable that names the Unix socket of an index outside the grader's sandbox."""

CACHE_PACKAGES_LABEL = "org.labkit.cache-packages"
"""A container with this label installs through the lab's index even when it is online."""

KINDS = ("apk", "deb", "mirror", "npm", "pypi")
"""The directories of the catalog that hold packages."""
