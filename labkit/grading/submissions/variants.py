"""The record of a student's variants, on its way from their lab into the grader's sandbox.

The output of an incident's cell holds it, and so does the receipt. A student can edit both, so
the incident's checks compare the record with the seed.
"""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.records.course.incident_files import carried_files
from labkit.records.course.notebook_file import Attachment, Notebook, output_records
from labkit.records.labs.incident_records import VariantRecord

_FILE = ".labkit-variants.json"
_MAX_NAME = 100


def encode_variants(variants: Mapping[str, VariantRecord]) -> dict[str, Any]:
    """Return variants as JSON, by the name of their incident."""
    return {incident: asdict(variant) for incident, variant in variants.items()}


def parse_variants(entries: Any) -> dict[str, VariantRecord]:
    """Parse an untrusted result of `encode_variants`. Raises InvalidParameter."""
    damaged = InvalidParameter("the record of the incidents' variants is damaged")
    if not isinstance(entries, dict):
        raise damaged
    variants = {}
    for incident, entry in entries.items():
        if not isinstance(entry, dict):
            raise damaged
        seed, name, values_seed = entry.get("seed"), entry.get("name"), entry.get("values_seed")
        if type(seed) is not int or type(values_seed) is not int or not isinstance(name, str):
            raise damaged
        if len(name) > _MAX_NAME or not name.isprintable():
            raise damaged
        variants[incident] = VariantRecord(seed, name, values_seed)
    return variants


def saved_variants(notebook: Notebook) -> dict[str, VariantRecord]:
    """Return the variants that a notebook's outputs record. Raises InvalidParameter."""
    variants: dict[str, VariantRecord] = {}
    for record in output_records(notebook):
        variants |= parse_variants(record.get("variants", {}))
    return variants


def variant_files(folder: Path, variants: Mapping[str, VariantRecord]) -> list[Attachment]:
    """Return the files that take an exercise's incidents and the variants into the sandbox."""
    files = carried_files(folder)
    if variants:
        files[_FILE] = json.dumps(encode_variants(variants)).encode()
    return [Attachment(path, data) for path, data in files.items()]


def replayed_variants() -> dict[str, VariantRecord]:
    """In the sandbox, return the variants that the grader judges. Raises InvalidParameter."""
    path = Path(STUDENT_HOME, os.getenv("LABKIT_EXERCISE", ""), _FILE)
    return parse_variants(json.loads(path.read_bytes())) if path.exists() else {}
