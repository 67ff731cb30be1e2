"""Reading and writing files: text, YAML, archives, locks and replacement that loses nothing."""
