"""The overlay view: a request across an overlay network."""
