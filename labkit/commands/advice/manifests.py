# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Why the API server or kubectl refused a manifest."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from difflib import get_close_matches

from labkit.base.output.listing import join_names
from labkit.client.diagnosis.patterns import closest, first_match

_Fields = Callable[[str], Collection[str]]
"""A function that returns the names of the fields under a path such as `pod.spec`."""

_FIELD = r"into Go struct field \w*\.(\S+) of type"
_MESSAGES = (
    (r"unmarshal object into Go struct field ServiceSpec.spec.selector", "a Service’s selector lists the labels directly, without `matchLabels:`"),
    (r"unmarshal \w+ into Go struct field \S+ of type (?:\[\])?v1.EnvVar\b", "`env` is a list, and each entry has two keys: `- name: KEY`, and below it `value: \"text\"`"),
    (r"unmarshal (?:number|string) into Go struct field \S+ of type (?:\[\])?v1.ContainerPort", "each entry of a container’s `ports` is a mapping: `- containerPort: 80`"),
    (rf"unmarshal (number|bool) {_FIELD} (?:string|\[\]uint8)", "YAML read a value of {1} as a {0}, but it must be a string: put it in quotes"),
    (rf"unmarshal string {_FIELD} int", "{0} must be a plain number, without quotes"),
    (rf"unmarshal string {_FIELD} bool", "{0} must be true or false, without quotes"),
    (rf"unmarshal string {_FIELD} \[\]string", '{0} is a list of strings, one for each word: `["first", "second"]`'),
    (rf"unmarshal \w+ {_FIELD} \[\]", "{0} is a list: begin each entry with `- `, a dash and a space"),
    (rf"unmarshal array {_FIELD}", "{0} is no list: leave out the `-` or the brackets"),
    (rf"unmarshal string {_FIELD} (?:map|v\d)", "{0} is a mapping: write `key: value`, with a space after the colon"),
    (r"quantities must match|unable to parse quantity", "memory and storage are written like `128Mi` or `1Gi`, without B, and CPU like `500m`"),
    (r"illegal base64 data", "values under a Secret’s `data` are base64: put plain text under `stringData`"),
    (r"spec.selector: Required value", "add `spec.selector.matchLabels`, with the labels of `spec.template.metadata.labels`"),
    (r"`selector` does not match template", "every label of `spec.selector.matchLabels` must also be in `spec.template.metadata.labels`"),
    (r'volumeMounts\[\d+\]\.name: Not found: "(.+?)"', "a mount refers to an entry of the Pod’s `volumes`, and no valid one is named {0}"),
    (r"must be less than or equal to (\S+) limit", "the {0} request is what a container is guaranteed, so it cannot exceed the limit"),
    (r'name: Invalid value: "(.+?)": a (?:lowercase RFC|DNS-1035)', "“{0}” is no valid name: use lower-case letters, digits and `-`, and begin with a letter"),
    (r"nodePort: .*not in the valid range", "`nodePort` is the port on the nodes, from 30000 to 32767: leave it out to get a free one"),
    (r"nodePort: .*already allocated", "another Service has this `nodePort`: leave it out to get a free one"),
    (r"nodePort: Forbidden", "`nodePort` needs `type: NodePort` in the Service’s spec"),
    (r'restartPolicy: .*values: "OnFailure", "Never"', "a Job’s Pods must be able to end: set `restartPolicy: Never` or `OnFailure` in the template’s spec"),
    (r'(?m)restartPolicy: .*supported values: "Always"$', "this controller keeps its Pods running: remove `restartPolicy`, or use a Job for work that ends"),
    (r"pod updates may not change", "most of a Pod’s spec is fixed: delete the Pod and create it again, which loses its files outside persistent volumes; or use a Deployment, which does that for you"),
    (r"(spec\S*): (?:Invalid value|Forbidden): .*is immutable", "{0} cannot change after creation: restore its value, or create a new object"),
    (r"schedule: Invalid value", "a schedule has five fields (minute, hour, day, month, weekday), as in `\"*/5 * * * *\"`"),
    (r"ports\[\d+\]\.name: Required", "with several ports, each needs a `name`"),
    (r"(containers\[[1-9]\d*\])\.(?:name|image): Required", "{0} lacks a name or an image: each `-` begins a new container, so write it only before the first key"),
    (r"(\S+): Required value", "{0} is missing: add it, or check its indentation"),
    (r"resource name may not be empty", "the object needs `name:`, indented under `metadata:`"),
    (r"apiVersion not set, kind not set", "this is no manifest. If kubectl was to write it, put `--dry-run=client -o yaml` before any `--`; otherwise, a Kubernetes manifest needs `apiVersion:` and `kind:` at its top level"),
    (r"(?:apiVersion|kind) not set", "a Kubernetes manifest needs `apiVersion:` and `kind:` at its top level, spelt just so"),
    (r"line (\d+) is a Markdown fence", "line {0} was copied with the manifest: delete it, and the line that closes the fence"),
    (r"yaml: line (\d+): found (?:a tab|character that cannot start)", "line {0} has a character that YAML refuses there: indent with spaces, not tabs, and quote a value that begins with @ or %"),
    (r"yaml: line (\d+): (?:mapping values are not|did not find expected (?:key|'-')|could not find expected ':')", "near line {0}, check that keys of one level begin in the same column, and that a colon and a space follow each key"),
    (r'(?:creating|create).*namespaces "(\S+)" not found', "the namespace must exist first: `kubectl create namespace {0}`"),
)  # fmt: skip
_NESTED = (
    "spec",
    "metadata",
    "containers",
    "template.spec",
    "template.spec.containers",
    "resources",
)


def explain_manifest(error: str) -> str | None:
    """Return advice for an error about a manifest's content, or None."""
    if unsupported := re.search(r'Unsupported value: "(.+?)": supported values: (.*)', error):
        similar = closest(unsupported[1], re.findall(r'"(.+?)"', unsupported[2]))
        if similar:
            return f"write `{similar}`: spelling and letter case count"
    if keyless := re.search(r"map: map\[(.*)\] does not contain declared merge key: (\w+)", error):
        written = get_close_matches(keyless[2], re.findall(r"(\w+):", keyless[1]), 1, 0.7)
        return f"did you mean {keyless[2]} instead of {written[0]}?" if written else None
    return first_match(_MESSAGES, error)


def explain_unknown_fields(kind: str, unknown: list[str], fields: _Fields) -> str:
    """Return where unknown fields belong, their likely spelling, or where to look them up."""
    suggestions: list[str] = []
    unresolved = []
    for path in unknown:
        parent, _, field = re.sub(r"\[\d+\]", "", f"{kind}.{path}").rpartition(".")
        names = {name.lower(): name for name in fields(parent)}
        is_typo = closest(field, names.values()) is not None
        if not is_typo and (place := _right_parent(parent, field, fields)):
            return f"`{field}` belongs under {place}, not under {parent}: check its indentation"
        similar = get_close_matches(field.lower(), names, 1, 0.7)
        if not similar and "matchlabels" in names:
            return "this selector lists its labels under `matchLabels:`"
        if similar and names[similar[0]] not in suggestions:
            suggestions.append(names[similar[0]])
        if not similar or len(unknown) == 1:
            unresolved.append(parent)
    question = f"did you mean {join_names(suggestions)}?" if suggestions else ""
    if not unresolved:
        return question
    pointer = f"kubectl explain {unresolved[0]} lists the fields"
    return f"{question} ({pointer})" if question else pointer


def _right_parent(parent: str, field: str, fields: _Fields) -> str | None:
    """Return a path just above or below `parent` that has this field."""
    for candidate in (parent.rpartition(".")[0], *(f"{parent}.{child}" for child in _NESTED)):
        if candidate and field != "name" and field in fields(candidate):
            return candidate
    return None
