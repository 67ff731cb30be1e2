"""Names that have moved."""

from labkit.client.diagnosis.endings import describe_code

__all__ = ["describe_code"]
