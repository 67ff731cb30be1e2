"""The judge view: a history in which a controller fails."""
