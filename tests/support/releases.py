"""The commit or tag of each earlier version, for the tests of what its users stored."""

RELEASES = {
    "0.1.0": "774c4c38",
    "0.2.0": "205f6bbe",
    "0.3.0": "3f2cb6b0",
    "0.4.0": "25150eff",
    "0.5.0": "94ad93c5",
    "0.6.0": "1eae78a9",
    "0.7.0": "09cc69e6",
    "0.8.0": "faf89b9e",
    "0.9.0": "ea3029ca",
}
LAST_RELEASE = list(RELEASES.values())[-1]
LAST_TWO = dict(list(RELEASES.items())[-2:])
"""The releases whose published courses run here."""


def since(version: str) -> list[str]:
    """Return the commits of this release and of the later ones."""
    return list(RELEASES.values())[list(RELEASES).index(version) :]
