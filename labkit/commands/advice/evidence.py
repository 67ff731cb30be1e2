"""Names that have moved."""

from labkit.client.diagnosis.engine_evidence import RULE_LINES, EngineEvidence

__all__ = ["RULE_LINES", "EngineEvidence"]
