"""A course as a static website: its chapters are run once, and the pages replay that run."""
