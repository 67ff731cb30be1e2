"""Names that have moved."""

from labkit.client.diagnosis.processes import Process, explain_failure, missing_program

__all__ = ["Process", "explain_failure", "missing_program"]
