"""Attribution of files to students by the names that a learning platform gave them."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import takewhile

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.origin import LAYOUTS, Attribution, parse_moodle
from labkit.grading.submissions.uploads import Upload

_RECEIPT = re.compile(r"[^:\n]*: *(.*) \((.+)\)")
_Parser = Callable[[tuple[str, ...]], Attribution | None]


def split_download(uploads: Sequence[Upload]) -> tuple[dict[str, list[Upload]], list[Upload]]:
    """Return the files of each student of a platform, as STUDENT/PATH, and the other files."""
    parse, prefix = _detect(uploads)
    students: dict[str, list[Upload]] = defaultdict(list)
    others = []
    for upload in uploads:
        parts = upload.parts[len(prefix) :] if upload.parts[: len(prefix)] == prefix else ()
        if attribution := (parse(parts) if parts else None) or parse_moodle(upload.parts):
            students[attribution.student].append(
                replace(upload, parts=attribution.parts, origin=attribution.origin)
            )
        else:
            others.append(upload)
    if students:  # the platform's index, and the directories around a class
        platform = next(iter(students.values()))[0].origin.platform
        others = [u for u in others if not _is_index(u, prefix, platform)]
        others = [u for u in others if not u.is_folder or u.parts != prefix[: len(u.parts)]]
    return _named(students), others


def platform_files(uploads: Sequence[Upload]) -> set[tuple[str, ...]]:
    """Return the paths of the platform's own index and receipts."""
    students, others = split_download(uploads)
    work = [upload for files in students.values() for upload in files if not upload.is_receipt]
    return {upload.source for upload in uploads} - {upload.source for upload in (*work, *others)}


def _is_index(upload: Upload, prefix: tuple[str, ...], platform: str) -> bool:
    """Return whether a file is Brightspace's index, or ILIAS' table beside the submissions."""
    if platform == "ilias":
        return upload.parts[:-1] == prefix[:-1] and upload.parts[-1].endswith(".xlsx")
    return platform == "brightspace" and upload.parts == (*prefix, "index.html")


def common_directories(uploads: Sequence[Upload]) -> tuple[str, ...]:
    """Return the leading directories that all the files share."""
    return _common_prefix([upload.parts[:-1] for upload in uploads])


def _common_prefix(sequences: Sequence[Sequence[str]]) -> tuple[str, ...]:
    levels = zip(*sequences, strict=False)
    return tuple(level[0] for level in takewhile(lambda names: len(set(names)) == 1, levels))


def _detect(uploads: Sequence[Upload]) -> tuple[_Parser, tuple[str, ...]]:
    """Return the parser that fits at least half of the names, and the directories above them."""
    files = [upload for upload in uploads if not upload.is_folder and not upload.is_hidden]
    work = [upload for upload in files if upload.is_notebook] or files
    if any(parse_moodle(upload.parts) for upload in work):
        return parse_moodle, ()
    shared = common_directories(work)
    for depth in range(len(shared) + 1):
        paths = {upload.parts[depth]: upload.parts[depth:] for upload in work}
        for layout in LAYOUTS:
            matches = [match for parts in paths.values() if (match := layout.parse(parts))]
            is_class = len({match.student for match in matches}) > 1
            is_credible = is_class or layout.usual_depth in (None, depth)
            if matches and 2 * len(matches) >= len(paths) and is_credible:
                return layout.parse, shared[:depth]
    return parse_moodle, ()


def _named(students: dict[str, list[Upload]]) -> dict[str, list[Upload]]:
    """Put each student's name before the paths, without the title that Blackboard prepends."""
    owners = {name for name, files in students.items() if files[0].origin.platform == "blackboard"}
    receipts = {owner: _receipt(owner, students[owner]) for owner in owners}
    titles = [owner.removesuffix(f"_{found[1]}") for owner, found in receipts.items() if found]
    shared = "_".join(_common_prefix([owner.split("_")[:-1] for owner in owners]))
    title = min(titles, default=shared)
    named: dict[str, list[Upload]] = defaultdict(list)
    for student, files in students.items():
        if student in owners:
            name, student = receipts[student] or ("", student.removeprefix(f"{title}_"))
            files = [replace(u, origin=replace(u.origin, name=name, login=student)) for u in files]
        named[student] += [replace(upload, parts=(student, *upload.parts)) for upload in files]
    return named


def _receipt(owner: str, files: Sequence[Upload]) -> tuple[str, str] | None:
    """Return the name and login from the first line of a receipt: `Name: Ada Quill (aquill)`."""
    for receipt in (upload for upload in files if not upload.parts):
        with suppress(InvalidParameter):
            match = _RECEIPT.match(receipt.read()[:500].decode(errors="replace"))
            if match and owner.endswith(f"_{match[2]}"):
                return match[1], match[2]
    return None
