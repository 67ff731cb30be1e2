"""labkit's own labels that both the engine and its clients read."""

STAND_IN_LABEL = "org.labkit.stand-in"
"""The label of an image that labkit has built in place of an official one."""
