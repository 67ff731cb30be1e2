"""The trash of files, and the notice of what went to any trash. See `records/labs/trash.py`."""
