"""What a lab's daemon and its clients agree on: paths, files, settings and ports."""
