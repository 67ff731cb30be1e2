"""The layers view: the layers of an image or container."""
