"""`project start` in a repository: it runs a copy, watches one use, and proves what it saw."""
